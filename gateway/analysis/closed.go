package analysis

import (
	"fmt"
	"slices"

	"grapevine/gateway/auth/accessrule"
	"grapevine/gateway/plan"
	"grapevine/gateway/plan/selection"
	"grapevine/gateway/routing"
)

// Some routes keep their paths closed while they serve nothing, so that a more open route doesn't get the requests: a restricted
// route outside its schedule, a file's route that another one has replaced, and the route of a stopped service. This file finds
// the changes that end such a protection.

// closedBy returns the route that keeps a request closed in one of these ways, or nil. d is the result of routing the request.
func closedBy(d selection.Result) *plan.Route {
	switch {
	case d.Closed == selection.Inactive:
		return d.Route
	case d.Closed == selection.Replaced:
		return d.Guard
	case d.Rule == nil || !d.Rule.Vacant:
		return nil
	case d.Guard == nil && restricts(d.Route):
		return d.Route
	}
	return nil
}

// isVacant reports whether r is the route of an announced service that has stopped.
func isVacant(r *plan.Route) bool {
	return r.Layer == plan.LayerAnnounced && slices.ContainsFunc(r.Rules(nil), func(rule *routing.Rule) bool { return rule.Vacant })
}

// sampleClosedPaths adds the requests that a route keeps closed, if a change may pass them to another route.
func (s *sampler) sampleClosedPaths(change plan.Change) {
	if counts := s.Before.Counts; counts.Scheduled+counts.RestrictedReplaced+counts.Inactive == 0 {
		return
	}
	all := func(*routing.Rule) bool { return true }
	mayClose := func(rule *routing.Rule) bool { return rule.Vacant || rule.Schedule() != nil }
	for _, changed := range versionsOf(change) {
		rule := ruleOf(changed)
		rule.ID = "" // near would leave out the other versions
		for _, closer := range slices.Concat(s.near(s.RoutesBefore.Served, rule, mayClose), s.near(s.RoutesBefore.Replaced, rule, all)) {
			takers := []*plan.Route{changed}
			if sameKey(closer, changed) || changed != change.Now.GetRoute() { // a third route may get the requests
				takers = append(takers, s.near(s.RoutesAfter.Served, ruleOf(closer), all)...)
			}
			for _, taker := range takers {
				target := closer
				if taker.InheritsAccess() {
					target = withoutConditions(closer) // a guard also closes the requests that fail its conditions
				}
				for q := range s.requirementSamples(taker, target, samplePaths(ruleOf(closer), ruleOf(taker))) {
					q.At = s.Now
					s.keep(s.decide(q, closer))
				}
			}
		}
	}
}

// versionsOf returns the routes that a key has before and after a change, if they select requests.
func versionsOf(change plan.Change) []*plan.Route {
	routes := []*plan.Route{change.Old.GetRoute(), change.Now.GetRoute()}
	if change.Old != nil {
		routes = append(routes, change.Old.Replaced)
	}
	return slices.DeleteFunc(routes, func(r *plan.Route) bool { return r == nil || !selects(r) })
}

// reopenedPaths finds the more open routes that get requests which were kept closed before the change.
func reopenedPaths(c *Change) []effect {
	s := newSampler(c)
	for _, p := range c.samples().list {
		from := closedBy(p.before)
		isReported := len(s.found) > 0 && s.found[len(s.found)-1].Key == p.route.Key
		if from == nil || isReported || p.after.Closed != selection.Open {
			continue
		}
		if to := c.RoutesAfter.Effective(p.after.Decision); hasContent(to) && s.reopens(p.Request, from, to) {
			s.add(to, from, fmt.Sprintf("now serves requests that route %q has kept closed, and demands less of them", from.ID), "")
		}
	}
	return s.found
}

// reopens reports whether the route to and its requirements demand less of a request than the route that has kept it closed.
func (s *sampler) reopens(q *routing.Request, from, to *plan.Route) bool {
	if !s.After.MoreOpen(to, from) {
		return false
	}
	is := s.demandsOn(s.after(), to, q)
	return !is.required || is.loses(s.after().ownDemands(from), accessrule.ReviewOfClosedPaths)
}
