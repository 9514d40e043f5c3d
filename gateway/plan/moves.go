package plan

import (
	"slices"

	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
)

// move says that a route gets requests which another route, or another version of it, got before a change.
type move struct{ from, to *Route }

// maxComparedRules limits the work for the notices of a change that adds or removes thousands of routes.
const maxComparedRules = 2_000_000

// routeMoves finds the moves of a change.
type routeMoves struct {
	before, after *Plan
	edited        []move            // between the versions of a route
	placed        []*routing.Rule   // of the routes that are new, or select other requests
	removed       map[string]bool   // the keys of the routes that are gone, or select other requests
	staying       []*routing.Rule   // of all other routes; see stayingRules
	byCluster     map[string][]move // caches the results of fromCluster, by cluster id
	compared      int
}

func newRouteMoves(before, after *Plan) *routeMoves {
	m := &routeMoves{before: before, after: after, removed: map[string]bool{}, byCluster: map[string][]move{}}
	for c := range after.Since(before) {
		old, now := c.Old.GetRoute(), c.Now.GetRoute()
		if old != nil && now != nil {
			m.edited = append(m.edited, move{old, now})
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

// forTenant returns the moves that can affect a tenant. If its clusters are remapped, that includes unchanged routes.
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

// successors returns the rules that may newly get requests of an earlier route.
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
