package plan

import (
	"slices"

	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
)

// This file keeps the hosts and paths of a definition served that has lost the election. For example, three instances announce
// shop.test, and one with a higher version announces trial.test and is elected. The three then get a side route. It has their own
// access rules, leads only to them, and matches only the requests that no better definition matches.

// sideNote is appended to Member.Why for an instance with a side route.
const sideNote = "; it serves the hosts and paths that the elected definition doesn't match"

// Side is a definition that has a side route. It is immutable.
type Side struct {
	leader  *Instance
	service *Service      // the service as it would be with this definition, as far as its route depends on that
	better  *routing.Trie // the rules of the definitions that would win against it
}

// addSides finds the definitions that need a side route, after the winner was elected. The losers are the other usable members.
func (f *Service) addSides(losers []*Member, winner *Instance) {
	var candidates []*Instance
	for _, m := range losers {
		if !m.isLessTrusted(winner) && !m.destination().declines() && !m.IsLeaving() {
			candidates = append(candidates, m.Instance)
		}
	}
	var better *routing.Trie
	for last := winner; len(candidates) > 0 && len(f.sides) < maxStandbys; {
		edit := better.Edit()
		edit.Insert(ruleOnAnyListener(last, len(f.sides)))
		better = edit.Done()
		candidates = xslices.Without(candidates, func(i *Instance) bool {
			return i.shape == last.shape || better.Shadowing(ruleOnAnyListener(i, maxStandbys)) != nil
		})
		if len(candidates) > 0 {
			last = elect(candidates)
			f.addSide(&Side{leader: last, better: better}, losers, winner)
		}
	}
}

// ruleOnAnyListener returns a rule with only the hosts and the path of an instance, and an order.
func ruleOnAnyListener(i *Instance, order int) *routing.Rule {
	rule := routing.NewRule(i.ID, &spec.Route{Hosts: i.Spec.Hosts, Path: i.Spec.Path, Order: order}, nil)
	rule.Conditions = &routing.Conditions{Listeners: []spec.ListenerName{routing.AnyListener}}
	return rule
}

// addSide makes those losers that have the definition of s its destinations. They are standbys in the service's cluster.
func (f *Service) addSide(s *Side, losers []*Member, winner *Instance) {
	d := &definition{route: s.leader.route()}
	for _, m := range losers {
		if m.shape != s.leader.shape || m.isLessTrusted(winner) {
			continue
		}
		known := len(f.standbys)
		standby := f.standbyFor(m.Instance, winner)
		if standby == nil {
			continue
		}
		standby.Side, standby.onlySide = s, standby.onlySide || len(f.standbys) > known
		if !slices.ContainsFunc(f.standbyMembers, func(d Destination) bool { return d.Instance == m.Instance }) {
			f.addStandby(m, winner, "")
		}
		m.Why += sideNote
		m.HasSideRoute = true
		d.add(m.Instance, f.EndpointsOf(m.Instance))
		s.service = &Service{ID: f.ID, route: d.route, destinations: f.destinations, side: s}
	}
	if s.service != nil {
		s.service.life = life{state: ServiceServing, elected: d, facts: usualFacts}
		f.sides = append(f.sides, s)
	}
}

// validateAnnouncedRoutes validates the route of the elected definition and the side routes. A side route that can't be served is
// left out with a notice, so that it takes no requests from other routes.
func (p *planner) validateAnnouncedRoutes(key string, f *Service, v *Result) {
	start := *v
	start.Notices = nil
	p.validateAnnouncedRoute(key, f, v)
	if v.Route == nil || f.sides == nil {
		return
	}
	rare := v.Route.parts()
	for _, s := range f.sides {
		own := start
		p.validateAnnouncedRoute(key, s.service, &own)
		if own.Route.Invalid {
			v.Notices = append(v.Notices, spec.Fault{Key: key, Problem: "the route of instance " + s.leader.ID + " is not served: " + own.Route.Problem})
		} else {
			rare.sides = append(rare.sides, own.Route)
		}
	}
	v.Route.rare = &rare
}

// SideRoutes returns the side routes of an announced route. They have its id and its cluster.
func (r *Route) SideRoutes() []*Route { return r.parts().sides }

// IsSideRoute reports whether r is among the SideRoutes of another route.
func (r *Route) IsSideRoute() bool { return r.side() != nil }

// side returns the definition of which r is the side route, or nil. r may be nil.
func (r *Route) side() *Side {
	if r == nil || r.rare == nil || r.rare.service == nil {
		return nil
	}
	return r.rare.service.side
}

// SideOf returns the definition whose instances alone get the requests of r, or nil. r may be nil, or belong to an earlier plan.
func (c *Cluster) SideOf(r *Route) *Side {
	own := r.side()
	if own == nil || c.service == nil || r.ID != c.ID {
		return nil
	}
	for _, s := range c.service.sides {
		if s.leader.shape == own.leader.shape {
			return s
		}
	}
	return nil
}
