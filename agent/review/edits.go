package review

import (
	"bytes"
	"reflect"
	"slices"
	"strings"

	"grapevine/gateway/plan"
	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
	"grapevine/kv"
)

// This file decides which keys of a change can be applied without the others. That matters when a canary or an unconfirmed change
// ends with only some of its keys. For example, a change moves an allow list from a route to gateway/config/access. Undoing only
// the second key would leave the list in neither place.

// Edit is a change of a key's stored value. A nil value means that the store lacks the key.
type Edit struct {
	Key      kv.Key
	From, To []byte
	// Separate is set for an edit that was made by another change than the pending edits. It holds back a pending edit only if both
	// remove a restriction.
	Separate bool
}

// Unsafe returns the keys of the pending edits that must not be applied after the edits in made, because together they may admit
// a request that each alone rejects. Holding back one pending edit can make another one unsafe, so it then counts as a made edit
// in the opposite direction.
func (n Node) Unsafe(made, pending []Edit) (keys []kv.Key) {
	var queue []effect
	for _, e := range made {
		if effect := n.effectOf(e); effect.lifts || !e.Separate && (effect.weakens || effect.redirects) {
			queue = append(queue, effect)
		}
	}
	if len(queue) == 0 {
		return nil
	}
	left := xslices.Map(pending, n.effectOf)
	for ; len(queue) > 0; queue = queue[1:] {
		first := queue[0]
		left = slices.DeleteFunc(left, func(e effect) bool {
			if first.Separate && !e.lifts || !first.compounds(&e) {
				return false
			}
			keys, queue = append(keys, e.Key), append(queue, n.effectOf(Edit{Key: e.Key, From: e.To, To: e.From}))
			return true
		})
	}
	slices.Sort(keys)
	return keys
}

// effect describes what an edit may do to access. If that is uncertain, its fields assume the worse case.
type effect struct {
	Edit
	weakens   bool // it may admit more requests
	lifts     bool // it removes a restriction
	redirects bool // requests get other destinations or another rate limit

	// These fields are for routes.
	rules   []*routing.Rule // the rules of the old and the new version
	uses    []string        // keys of the clusters and the rate limit of the new version
	newUses bool            // uses differs from the keys that the old version uses
	moves   string          // if the route's backends change: the key of the cluster that they form
}

// effectOf compares the values that are in effect before and after an edit.
func (n Node) effectOf(edit Edit) effect {
	key := string(edit.Key)
	e := effect{Edit: edit, lifts: len(n.Table.Unenforced(key, edit.From, edit.To)) > 0}
	from, to := n.Table.ValueInEffect(key, edit.From), n.Table.ValueInEffect(key, edit.To)
	switch {
	case !kv.Under("gateway", edit.Key) || spec.Managed(key) || from == nil && to == nil:
	case kv.Under(plan.RoutePrefix, edit.Key):
		old, _ := from.(*spec.Route)
		next, _ := to.(*spec.Route)
		e.setRoute(old, next)
	case kv.Under(plan.ClusterPrefix, edit.Key):
		old, next := orZero(from, to).(*spec.Cluster), orZero(to, from).(*spec.Cluster)
		e.redirects = !slices.Equal(addresses(old), addresses(next)) || !reflect.DeepEqual(old.Discover, next.Discover) || !spec.AsStrict(next, old)
	case kv.Under(plan.PolicyPrefix, edit.Key):
		e.redirects = !bytes.Equal(edit.From, edit.To)
	default:
		// The empty value of a tenant or a listener is not the same as none.
		appears := (from == nil || to == nil) && !kv.Under("gateway/config", edit.Key)
		e.weakens = e.lifts || appears || !spec.AsStrict(orZero(to, from), orZero(from, to))
	}
	return e
}

// orZero returns value or, if that is nil, an empty value of the type of other.
func orZero(value, other any) any {
	if value != nil {
		return value
	}
	return reflect.New(reflect.TypeOf(other).Elem()).Interface()
}

func addresses(value any) (all []spec.Address) {
	for _, address := range spec.Backends(value) {
		all = append(all, address)
	}
	return all
}

// setRoute describes the edit of a route. One of the versions may be nil.
func (e *effect) setRoute(old, next *spec.Route) {
	id := plan.IDOf(string(e.Key))
	for _, r := range []*spec.Route{old, next} {
		if r != nil {
			e.rules = append(e.rules, routing.NewRule(id, r, nil))
		}
	}
	switch {
	case next == nil:
		e.lifts = e.lifts || old.RestrictsAccess()
		e.weakens = e.lifts
	case old == nil:
		e.weakens, e.uses = true, usedBy(id, next)
	default:
		e.weakens, e.uses = !spec.AsStrict(next, old) || !spec.SameRequests(next, old), usedBy(id, next)
		e.newUses = !slices.Equal(e.uses, usedBy(id, old))
		if !slices.Equal(old.Backends, next.Backends) {
			e.moves = plan.ClusterPrefix + id
		}
		e.redirects = e.newUses || e.moves != ""
	}
	if old != nil && old.Respond != nil && (next == nil || next.Respond == nil) { // a fixed response can close a path
		e.weakens = true
	}
}

// usedBy returns the keys of the clusters and rate limit policies that the route with this id uses.
func usedBy(id string, r *spec.Route) (keys []string) {
	add := func(cluster spec.ClusterID) {
		if cluster != "" {
			keys = append(keys, plan.ClusterPrefix+string(cluster))
		}
	}
	add(r.Cluster)
	if len(r.Backends) > 0 {
		add(spec.ClusterID(id))
	}
	for _, share := range r.Split {
		add(share.Cluster)
	}
	if r.Mirror != nil {
		add(r.Mirror.Cluster)
	}
	if r.ForwardAuth != nil {
		add(r.ForwardAuth.Cluster)
	}
	if r.Limits != nil && r.Limits.Rate != "" {
		keys = append(keys, plan.PolicyPrefix+strings.ToLower(string(r.Limits.Rate)))
	}
	if r.Limits != nil && r.Limits.SecondRate != "" {
		keys = append(keys, plan.PolicyPrefix+strings.ToLower(string(r.Limits.SecondRate)))
	}
	return keys
}

// compounds reports whether two edits together may admit a request that each alone rejects.
func (e *effect) compounds(other *effect) bool {
	switch {
	case e.rules == nil && other.rules != nil:
		return other.compounds(e)
	case e.opens(other.moves), other.opens(e.moves): // a route, and the backends that it names
		return true
	case other.rules != nil: // two routes
		return e.weakens && other.weakens && slices.ContainsFunc(e.rules, func(a *routing.Rule) bool {
			return slices.ContainsFunc(other.rules, func(b *routing.Rule) bool { return overlap(a, b) })
		})
	case e.rules != nil && other.redirects: // a route, and a cluster or a rate limit
		return e.opens(string(other.Key))
	}
	// Sections, listeners and tenants can affect any request.
	return e.weakens && (other.weakens || other.redirects) || e.redirects && other.weakens
}

// opens reports whether the edit of a route may send more requests to the cluster or the rate limit with a key.
func (e *effect) opens(key string) bool {
	return (e.weakens || e.newUses) && slices.Contains(e.uses, key)
}

// overlap reports whether two rules may match the same request. It ignores their conditions, including the listeners.
func overlap(a, b *routing.Rule) bool {
	first, second := *a, *b
	first.Conditions, second.Conditions = nil, nil
	first.Order, second.Order = 0, 1
	return first.Opens(&second) || second.Opens(&first)
}
