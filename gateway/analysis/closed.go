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
	case d.Guard == nil && guards(d.Route):
		return d.Route
	}
	return nil
}

// isVacant reports whether r is the route of an announced service that has stopped.
func isVacant(r *plan.Route) bool {
	return r.Layer == plan.LayerAnnounced && slices.ContainsFunc(r.Rules(nil), func(rule *routing.Rule) bool { return rule.Vacant })
}

// reopenedPaths finds the routes that get requests which were kept closed before the change.
func reopenedPaths(c *Change) []effect {
	if counts := c.Before.Counts; counts.Scheduled+counts.RestrictedReplaced+counts.Inactive == 0 {
		return nil
	}
	s := newSampler(c)
	s.strict = true
	all := func(*routing.Rule) bool { return true }
	mayClose := func(rule *routing.Rule) bool { return rule.Vacant || rule.Schedule() != nil }
	for _, change := range c.edits() {
		for _, changed := range versionsOf(change) {
			rule := ruleOf(changed)
			rule.ID = "" // near would leave out the other versions
			closers := slices.Concat(s.near(c.RoutesBefore.Served, rule, mayClose), s.near(c.RoutesBefore.Replaced, rule, all))
			for _, closer := range closers {
				takers := []*plan.Route{changed}
				if sameKey(closer, changed) || changed != change.Now.GetRoute() { // a third route may get the requests
					takers = append(takers, s.near(c.RoutesAfter.Served, ruleOf(closer), all)...)
				}
				s.tryClosed(closer, takers)
			}
		}
	}
	return s.found
}

// versionsOf returns the routes that a key has before and after a change, if they select requests.
func versionsOf(change plan.Change) []*plan.Route {
	routes := []*plan.Route{change.Old.GetRoute(), change.Now.GetRoute()}
	if change.Old != nil {
		routes = append(routes, change.Old.Replaced)
	}
	return slices.DeleteFunc(routes, func(r *plan.Route) bool { return r == nil || !selects(r) })
}

// tryClosed records each more open route that now gets a request which closer has kept closed. takers are the routes that may get
// these requests. Each sample is made to match closer and one of them.
func (s *sampler) tryClosed(closer *plan.Route, takers []*plan.Route) {
	before, after := &s.RoutesBefore, &s.RoutesAfter
	for _, taker := range takers {
		target := closer
		if taker.InheritsAccess() {
			target = withoutConditions(closer) // a guard also closes the requests that fail its conditions
		}
		for q := range s.requirementSamples(taker, target, samplePaths(ruleOf(closer), ruleOf(taker))) {
			q.At = s.Now
			from := closedBy(before.Decide(q, before.Match(q)))
			d := after.Decide(q, after.Match(q))
			if from == nil || d.Route == nil || d.Closed != selection.Open {
				continue
			}
			to := after.Effective(d.Decision)
			isReported := slices.ContainsFunc(s.found, func(e effect) bool { return e.Key == to.Key })
			if !isReported && hasContent(to) && s.reopens(q, from, to) {
				s.add(to, from, fmt.Sprintf("now serves requests that route %q has kept closed, and demands less of them", from.ID), "")
			}
		}
	}
}

// reopens reports whether the route to and its requirements demand less of a request than the route that has kept it closed.
func (s *sampler) reopens(q *routing.Request, from, to *plan.Route) bool {
	if !s.After.MoreOpen(to, from) {
		return false
	}
	is := s.demandsOn(s.after(), to, q)
	return !is.required || is.loses(s.after().ownDemands(from), accessrule.ReviewOfClosedPaths)
}
