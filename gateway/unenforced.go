package gateway

import (
	"strings"

	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/kv"
)

// Unenforced returns a notice for each restriction that ends when the stored value of a key changes. before and after are
// nil if the store lacks the key; the value in the files is in effect then. t is nil on a node without a gateway.
func (t *Table) Unenforced(key string, before, after []byte) spec.Faults {
	if !strings.HasPrefix(key, "gateway/") || spec.Managed(key) {
		return nil
	}
	was := t.inEffect(key, before)
	if was == nil {
		return nil
	}
	is := t.inEffect(key, after)
	var notices spec.Faults
	switch {
	case is == nil && key == plan.TenancyKey:
		notices = spec.Faults{{Problem: "tenants are no longer told apart: their own clusters, limits and enabled: false are no longer enforced"}}
	case is == nil && admitsNobodyIfAbsent(was):
		return nil
	case t != nil && hasDestinations(was) && !hasDestinations(is):
		notices = t.authenticatedBy(key)
	}
	notices = append(notices, spec.Unenforced(was, is)...)
	if key == plan.TenancyKey && len(notices) == 0 && !spec.AsStrict(is, was) { // a field has replaced its default
		notices = spec.Faults{{Problem: "requests may now have another tenant or none, and so other routes, clusters and limits"}}
	}
	for i := range notices {
		notices[i].Key = key
		if (before == nil || after == nil) && t != nil && t.plan.Static.UsesVariables(key) { // their values may be secret
			notices[i].Value = ""
		}
	}
	return notices
}

// inEffect returns the decoded value of a key, from the store or else from the files. It returns nil if there is none,
// or if it is invalid or disabled.
func (t *Table) inEffect(key string, stored []byte) (value any) {
	switch {
	case stored != nil:
		if decoded, err := spec.DecodeStored(key, stored); err == nil {
			value = decoded.Value
		}
	case t != nil && strings.HasPrefix(key, plan.ListenerPrefix):
		if l := t.plan.Static.NamedListeners[plan.IDOf(key)]; l != nil {
			value = l
		}
	case t != nil:
		value = t.plan.Static.SharedValue(key)
	}
	switch v := value.(type) {
	case *spec.Route, *spec.Tenancy, *spec.OpenAPI:
		if !v.(interface{ IsEnabled() bool }).IsEnabled() {
			return nil
		}
	}
	if r, isRoute := value.(*spec.Route); isRoute && t != nil {
		return plan.WithRestrictingSteps(t.gateway.options.Steps, r)
	}
	return value
}

func admitsNobodyIfAbsent(value any) bool {
	switch value.(type) {
	case *spec.Consumer, *spec.OpenAPI, *spec.CORS, *spec.Cluster:
		return true
	}
	return false
}

// Tightens reports whether a key rejects requests with the value after that it accepts with the value before, or no longer
// serves them. The arguments are those of Unenforced.
func (t *Table) Tightens(key string, before, after []byte) bool {
	removed := strings.HasPrefix(key, plan.RoutePrefix) && t.inEffect(key, before) != nil && t.inEffect(key, after) == nil
	return removed || len(t.Unenforced(key, after, before)) > 0
}

func hasDestinations(value any) bool {
	c, is := value.(*spec.Cluster)
	return is && (len(c.Destinations) > 0 || c.Discover != nil)
}

// authenticatedBy returns a notice if a cluster that loses its destinations is the authentication service of a route.
func (t *Table) authenticatedBy(key string) spec.Faults {
	for user := range t.plan.RoutesUsing(key) {
		if r := t.routes.Get(user); r != nil && r.planned.Spec.ForwardAuth != nil && string(r.planned.Spec.ForwardAuth.Cluster) == plan.IDOf(key) {
			return spec.Faults{{Field: "destinations", Problem: "there are none, so a service that announces this id becomes the authentication service of " + user}}
		}
	}
	return nil
}

// Published returns a notice for each announced route that a change brings to the default listeners. It is fast unless the
// views are older than the table. t is nil on a node without a gateway, and the result is then empty.
func (t *Table) Published(before, after kv.View) spec.Faults {
	if t == nil || !hasInstances(after) {
		return nil
	}
	g := t.gateway
	g.mu.Lock()
	defer g.mu.Unlock()
	old := plan.New(t.plan, t.plan.Static, before, g.environment())
	if old.Counts.WithListeners+old.Counts.Hidden == 0 {
		return nil
	}
	return plan.Published(old, plan.New(old, t.plan.Static, after, g.environment()))
}

// PublishedSince is like Published, for the change from an earlier table.
func (t *Table) PublishedSince(earlier *Table) spec.Faults {
	return plan.Published(earlier.plan, t.plan)
}

func hasInstances(view kv.View) bool {
	for range view.Under(plan.InstancePrefix) {
		return true
	}
	return false
}

// ValueInEffect returns the decoded value of a key, from the files if stored is nil. It returns nil if there is none, or if it
// is invalid or disabled. t is nil on a node without a gateway. The caller must not modify the result.
func (t *Table) ValueInEffect(key string, stored []byte) any { return t.inEffect(key, stored) }
