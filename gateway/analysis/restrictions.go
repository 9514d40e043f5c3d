package analysis

import (
	"bytes"
	"reflect"
	"slices"
	"strings"

	"grapevine/gateway/plan"
	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
	"grapevine/internal/base/escape"
	"grapevine/kv"
)

// eachEdit returns the find function of a rule. It calls compare for each key whose value changes in the store or in the files.
// before and after are the stored values, or nil.
func eachEdit(compare func(c *Change, key string, before, after []byte) spec.Faults) func(*Change) []effect {
	return func(c *Change) (found []effect) {
		for _, change := range c.changes {
			key := change.Key
			was, _ := c.Before.View.Get(kv.Key(key))
			is, _ := c.After.View.Get(kv.Key(key))
			if isReplaceable(key) && (!bytes.Equal(was.Value, is.Value) || c.changesFile(key)) {
				found = append(found, effectsOf(compare(c, key, was.Value, is.Value))...)
			}
		}
		return found
	}
}

// endedRestrictions returns the find function of a rule for the restrictions that a change removes from a key. With ofRemoved, it
// looks only at removed routes, and otherwise at all other keys. The two are separate, because removing a route opens nothing by
// itself. openedRequests finds the routes that get its requests.
func endedRestrictions(ofRemoved bool) func(*Change) []effect {
	return func(c *Change) []effect {
		s := newSampler(c)
		succeeded := c.succeeded()
		return eachEdit(func(c *Change, key string, before, after []byte) spec.Faults {
			old, now := c.Before.Results.Get(key).GetRoute(), c.After.Results.Get(key).GetRoute()
			isRemoved := strings.HasPrefix(key, plan.RoutePrefix) && now == nil
			if isRemoved != ofRemoved || (isRemoved && succeeded[key]) {
				return nil
			}
			ended := c.Unenforced(key, before, after)
			if len(ended) == 0 || !isConfigured(old) || !isConfigured(now) || !s.keepsDemands(old, now) {
				return ended
			}
			return slices.DeleteFunc(ended, func(f spec.Fault) bool { return s.isHarmless(f, old, now, succeeded[key]) })
		})(c)
	}
}

// publishedServices finds the announced services that become public because a private route no longer reserves their paths. It
// leaves out a private route that was only renamed or split by method.
func publishedServices(c *Change) []effect {
	succeeded := c.succeeded()
	return slices.DeleteFunc(effectsOf(plan.Published(c.Before, c.After)), func(e effect) bool {
		now := c.After.Results.Get(e.Key).GetRoute()
		return succeeded[e.Key] && (now == nil || isConfigured(now))
	})
}

// isConfigured reports whether r is a valid route from the store or a file. r may be nil.
func isConfigured(r *plan.Route) bool {
	return r != nil && !r.Invalid && r.Layer != plan.LayerAnnounced
}

// isHarmless reports whether a restriction that a route has lost, f, needs no finding. The caller has checked that the route's
// requests still have to prove as much, for example because the restriction has moved into a requirement. isSplit means that a
// new route continues this one.
func (s *sampler) isHarmless(f spec.Fault, old, now *plan.Route, isSplit bool) bool {
	switch field, _, _ := strings.Cut(f.Field, ","); field {
	case "requireAuth", "auth", "auth.provider", "auth.claims", "auth.mode":
		return old.NeedsToken()
	case "ipAllowList":
		return true
	case "listeners":
		return !restricts(old) && slices.Contains(old.Spec.ServedOn(), spec.ListenerHTTP)
	case "methods": // samples can't show that no request leaves a changed path or condition
		whole := *now.Spec
		whole.Methods = old.Spec.Methods
		return spec.SameRequests(old.Spec, &whole) && s.handsOver(old, isSplit)
	}
	return false
}

// handsOver reports whether the requests that a route no longer matches pass to routes that demand as much. Some of them may be
// left without a route. If all are, it returns false, because that is more likely a mistake than a split by method.
func (s *sampler) handsOver(old *plan.Route, isSplit bool) bool {
	rule, dropped := ruleOf(old), false
	for _, other := range append(s.near(s.RoutesAfter.Served, rule, func(*routing.Rule) bool { return true }), old) {
		if other != old && !ruleOf(other).Outline().Overlaps(rule.Outline()) {
			continue
		}
		for q := range s.requests(old, other, samplePaths(rule, ruleOf(other))...) {
			to := checkedBy(&s.RoutesAfter, q)
			switch {
			case !sameKey(checkedBy(&s.RoutesBefore, q), old), sameKey(to, old):
			case to == nil || (!hasContent(to) && !closes(to)):
				dropped = true
			case !s.keepsDemands(old, to):
				return false
			default:
				isSplit = true
			}
		}
	}
	return s.work > 0 && (isSplit || !dropped)
}

// isReplaceable reports whether a value in the store replaces the files' value for this key. For requirements, both apply.
func isReplaceable(key string) bool { return !strings.HasPrefix(key, plan.RequirementPrefix) }

func (c *Change) changesFile(key string) bool {
	return c.Before.Static != c.After.Static && !reflect.DeepEqual(inFile(c.Before, key), inFile(c.After, key))
}

// hiddenByStore finds the values that a reload changes in the files without an effect, because the store has the same key.
func hiddenByStore(c *Change) (found []effect) {
	for _, change := range c.changes {
		key := change.Key
		stored := c.After.Versions.Get(key)
		if stored != nil && isReplaceable(key) && c.changesFile(key) && !reflect.DeepEqual(inFile(c.After, key), stored.Value) {
			fault := spec.Fault{Key: key, Problem: "the change in the files has no effect, because the key in the store replaces the whole value"}
			found = append(found, effect{Fault: c.After.Static.Locate(fault)})
		}
	}
	return found
}

// takenRequests finds the requests that the write of a limited API token takes from the routes of other owners.
func takenRequests(c *Change) []effect {
	if c.Writer == nil {
		return nil
	}
	return effectsOf(c.Writer.Takeovers(c.Before, c.After))
}

// inFile returns the value of a key in the files of a plan, or nil.
func inFile(p *plan.Plan, key string) any {
	if l := p.Static.NamedListeners[strings.TrimPrefix(key, plan.ListenerPrefix)]; l != nil {
		return l
	}
	return p.Static.SharedValue(key)
}

// Unenforced returns a notice for each restriction that ends when the stored value of a key changes. before and after are
// nil if the store lacks the key; the value in the files is in effect then.
func (c *Change) Unenforced(key string, before, after []byte) spec.Faults {
	if !strings.HasPrefix(key, "gateway/") || spec.Managed(key) {
		return nil
	}
	was := c.InEffect(c.Before, key, before)
	if was == nil {
		return nil
	}
	is := c.InEffect(c.After, key, after)
	if consumer, ok := is.(*spec.Consumer); ok {
		is = c.withoutNewRoutes(was.(*spec.Consumer), consumer)
	}
	var notices spec.Faults
	switch {
	case is == nil && c.After.Results.Get(key).ProtectsWhileDisabled():
		return nil
	case is == nil && key == plan.TenancyKey:
		notices = spec.Faults{{Problem: "tenants are no longer told apart: their own clusters, limits and enabled: false are no longer enforced"}}
	case is == nil && admitsNobodyIfAbsent(was):
		return nil
	case hasDestinations(was) && !hasDestinations(is):
		notices = c.authenticatedBy(key)
	}
	notices = append(notices, spec.Unenforced(was, is)...)
	if key == plan.TenancyKey && len(notices) == 0 && !spec.AsStrict(is, was) { // a field has replaced its default
		notices = spec.Faults{{Problem: "requests may now have another tenant or none, and so other routes, clusters and limits"}}
	}
	for i := range notices {
		notices[i].Key = key
		if (before == nil || after == nil) && (c.Before.Static.UsesVariables(key) || c.After.Static.UsesVariables(key)) { // their values may be secret
			notices[i].Value = ""
		}
	}
	return notices
}

// InEffect returns the decoded value of a key, from the store or else from the files. It returns nil if there is none,
// or if it is invalid or disabled.
func (c *Change) InEffect(p *plan.Plan, key string, stored []byte) (value any) {
	if stored == nil {
		value = inFile(p, key)
	} else if decoded, err := spec.DecodeStored(key, stored); err == nil {
		value = decoded.Value
	}
	switch v := value.(type) {
	case *spec.Route, *spec.Tenancy, *spec.OpenAPI:
		if !v.(interface{ IsEnabled() bool }).IsEnabled() {
			return nil
		}
	}
	if r, isRoute := value.(*spec.Route); isRoute {
		if file, _ := inFile(p, key).(*spec.Route); r.IsSettings() && file.IsSettings() {
			r = r.Replacing(file)
		}
		return plan.WithRestrictingSteps(c.Steps, r)
	}
	return value
}

// admitsNobodyIfAbsent reports whether deleting this kind of value can only take access away, as for a consumer.
func admitsNobodyIfAbsent(value any) bool {
	switch value.(type) {
	case *spec.Consumer, *spec.OpenAPI, *spec.CORS, *spec.Cluster:
		return true
	}
	return false
}

func hasDestinations(value any) bool {
	c, is := value.(*spec.Cluster)
	return is && (len(c.Destinations) > 0 || c.Discover != nil)
}

// authenticatedBy returns a notice if a cluster that loses its destinations is the authentication service of a route.
func (c *Change) authenticatedBy(key string) spec.Faults {
	for user := range c.After.RoutesUsing(key) {
		if r := c.After.Results.Get(user).GetRoute(); r != nil && r.Spec.ForwardAuth != nil && string(r.Spec.ForwardAuth.Cluster) == plan.IDOf(key) {
			return spec.Faults{{Field: "destinations", Problem: "there are none, so a service that announces this id becomes the authentication service of " + user}}
		}
	}
	return nil
}

// lostPlan returns a notice if consumers lose their plan because the value of a key changes. The arguments are the same as for Unenforced.
func (c *Change) lostPlan(key string, before, after []byte) spec.Faults {
	isPlan := func(p *plan.Plan, stored []byte) bool {
		policy, _ := c.InEffect(p, key, stored).(*spec.Policy)
		return policy != nil && policy.By == "caller"
	}
	if !strings.HasPrefix(key, plan.PolicyPrefix) || !isPlan(c.Before, before) || isPlan(c.After, after) {
		return nil
	}
	var names []string
	for name, s := range c.After.Consumers() {
		if strings.EqualFold(string(s.Plan()), plan.IDOf(key)) {
			names = append(names, name)
		}
	}
	if names == nil {
		return nil
	}
	return spec.Faults{{Key: key, Problem: "was the plan of consumer " + escape.CutList(names, 1) + "; now only the policies of the routes limit them"}}
}

// replacesFile returns a notice if a new key in the store replaces a value of the node's files.
func (c *Change) replacesFile(key string, before, after []byte) spec.Faults {
	if place := c.Node.PositionInFile(key); place != "" && before == nil && after != nil {
		return spec.Faults{{Key: key, Problem: "replaces the whole value in " + place}}
	}
	return nil
}
