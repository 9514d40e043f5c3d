package plan

import (
	"slices"

	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
)

// This file finds the requests that a change moves from one route to another. For example, a new route for /shop/cart takes requests
// from the route for /shop/{**rest}. NewlyShared uses these moves to find tenants that lose their dedicated cluster.

// move says that a route gets requests which another route, or another version of it, got before a change.
type move struct{ from, to *Route }

// maxComparedRules limits the work for the notices of a change that adds or removes thousands of routes.
const maxComparedRules = 2_000_000

// routeMoves finds the moves of a change.
type routeMoves struct {
	before, after *Plan
	edited        []move            // from the old to the new version of each route that changes its clusters
	placed        []*routing.Rule   // the rules of the routes that are new, or select other requests
	removed       map[string]bool   // the keys of the routes that are gone, or select other requests
	staying       []*routing.Rule   // caches the result of stayingRules
	byCluster     map[string][]move // caches the results of fromCluster, by cluster id
	compared      int               // how many pairs of rules have been compared
}

func newRouteMoves(before, after *Plan) *routeMoves {
	m := &routeMoves{before: before, after: after, removed: map[string]bool{}, byCluster: map[string][]move{}}
	for c := range after.Since(before) {
		old, now := c.Old.GetRoute(), c.Now.GetRoute()
		if old != nil && now != nil {
			if !slices.Equal(before.Deliveries(old, Direct).IDs(), after.Deliveries(now, Direct).IDs()) {
				m.edited = append(m.edited, move{old, now})
			}
			if spec.SameRequests(now.Spec, old.Spec) {
				continue
			}
		}
		if old != nil {
			m.removed[c.Key] = true
		}
		if now != nil {
			m.placed = append(m.placed, now.Rules(now)...)
		}
	}
	return m
}

// forTenant returns the moves that can affect the tenant t. remapped says that the change has altered the tenant's field clusters.
// The result then includes a move from each route of the replaced clusters to itself, even if the route is unchanged.
func (m *routeMoves) forTenant(t *Tenant, remapped bool) []move {
	moves := slices.Clone(m.edited)
	for id := range t.Spec.Clusters {
		moves = append(moves, m.fromCluster(string(id))...)
		if !remapped {
			continue
		}
		for key := range m.before.RoutesUsing(ClusterPrefix + string(id)) {
			moves = append(moves, move{m.before.Results.Get(key).GetRoute(), m.after.Results.Get(key).GetRoute()})
		}
	}
	return moves
}

// fromCluster returns the moves from the routes that used a cluster to routes with other keys.
func (m *routeMoves) fromCluster(id string) []move {
	moves, known := m.byCluster[id]
	if known || len(m.placed)+len(m.removed) == 0 {
		return moves
	}
	for key := range m.before.RoutesUsing(ClusterPrefix + id) {
		old := m.before.Results.Get(key).GetRoute()
		if old == nil || m.compared > maxComparedRules {
			continue
		}
		for _, rule := range m.successors(old) {
			if to := rule.Value.(*Route); to.Key != key && !slices.Equal(to.Forwards(), old.Forwards()) {
				moves = append(moves, move{old, to})
			}
		}
	}
	m.byCluster[id] = moves
	return moves
}

// successors returns the rules that may now get requests which the route old got before the change.
func (m *routeMoves) successors(old *Route) (found []*routing.Rule) {
	rule := routing.NewRule(old.ID, old.Spec, nil)
	if m.removed[old.Key] {
		m.compared += len(m.stayingRules())
		for _, other := range m.stayingRules() {
			if rule.Opens(other) {
				found = append(found, other)
			}
		}
		rule.Order = lastOrder // any new route for its requests gets them
	}
	m.compared += len(m.placed)
	for _, other := range m.placed {
		if other.Opens(rule) {
			found = append(found, other)
		}
	}
	return found
}

// stayingRules returns the rules of the routes that select the same requests before and after the change.
func (m *routeMoves) stayingRules() []*routing.Rule {
	if m.staying != nil {
		return m.staying
	}
	m.staying = []*routing.Rule{}
	for key, v := range m.after.Results.Under(RoutePrefix) {
		if v.Route != nil && !m.removed[key] && m.before.Results.Get(key).GetRoute() != nil {
			m.staying = append(m.staying, v.Route.Rules(v.Route)...)
		}
	}
	return m.staying
}
