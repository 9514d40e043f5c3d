package analysis

import (
	"fmt"
	"math"
	"reflect"
	"slices"

	"grapevine/gateway/plan"
	"grapevine/gateway/plan/selection"
	"grapevine/gateway/routing"
)

// This file finds two mistakes that follow from what routes don't inherit from the routes around them: hosts and listeners.

// Remarks returns the findings of this file for all routes, with their remedies, by the keys of the routes.
func Remarks(c Change) map[string]Result {
	c.all, c.Budget = true, math.MaxInt
	remarks := map[string]Result{}
	for _, f := range (rule{}).report(slices.Concat(missedSites(&c), publicInsidePrivate(&c))) {
		remarks[f.Keys[0]] = f
	}
	return remarks
}

// missedSites finds the routes without hosts whose rate limit or exception misses a site with the same backend, because a route with
// hosts comes first.
func missedSites(c *Change) []effect {
	isInner := func(r *plan.Route) bool { return len(r.Spec.Hosts) == 0 && (r.HasRateLimit() || r.IsPublic()) }
	isSite := func(r *plan.Route) bool { return len(r.Spec.Hosts) > 0 && r.HasContent() }
	s := newSampler(c)
	return s.comparePairs(isInner, isSite, func(r, site *plan.Route) (e effect, found bool) {
		if sentDepth(r) <= sentDepth(site) || !c.After.Deliveries(r, plan.Direct).Meets(c.After.Deliveries(site, plan.Direct)) {
			return e, false
		}
		for q := range s.requests(r, site, samplePaths(ruleOf(r), ruleOf(site))[0]) {
			d := c.RoutesAfter.Decide(q, c.RoutesAfter.Match(q))
			if field := missedField(&c.RoutesAfter, d, r); field != "" && sameKey(d.Route, site) {
				e = fieldEffect(r.Key, field, "", fmt.Sprintf("has no effect for %s, because route %q has that host and comes first", placeOf(q), site.ID), site.Key)
				e.remedy = fmt.Sprintf("add %s to the hosts of this route, or of a copy if it has to serve all other hosts too", shownHost(q))
				return e, true
			}
		}
		return e, false
	})
}

// missedField returns the field of r that would make a difference for the requests of a decision, or "".
func missedField(t *selection.Table, d selection.Result, r *plan.Route) string {
	switch {
	case d.Route == nil:
		return ""
	case r.HasRateLimit() && !reflect.DeepEqual(r.Spec.Limits, d.Route.Spec.Limits):
		return "limits.rate"
	case r.IsPublic() && (d.Closed != selection.Open || t.Effective(d.Decision).Protects()):
		return "allowAnonymous"
	}
	return ""
}

// publicInsidePrivate finds the open routes on the default listeners that are inside a private route with the same host.
func publicInsidePrivate(c *Change) []effect {
	if c.After.Counts.WithListeners == 0 {
		return nil
	}
	isOpen := func(r *plan.Route) bool {
		return len(r.Spec.Hosts) > 0 && len(r.Spec.Listeners) == 0 && !r.StatesAccess()
	}
	isPrivate := func(r *plan.Route) bool { return len(r.Spec.Hosts) > 0 && !r.Spec.OnDefaultListener() }
	s, t := newSampler(c), &c.RoutesAfter
	return s.comparePairs(isOpen, isPrivate, func(r, private *plan.Route) (e effect, found bool) {
		hasTwin := func(rule *routing.Rule) bool { return len(rule.Hosts) > 0 && rule.Depth() == sentDepth(private) }
		for q := range s.requests(r, private, samplePaths(ruleOf(r), ruleOf(private))[0]) {
			d := t.Decide(q, t.Match(q))
			isServed := sameKey(d.Route, r) && d.Closed == selection.Open && !t.Effective(d.Decision).Protects()
			isInside := sentDepth(r) > sentDepth(private) && ruleOf(private).HostRank(q.Host) > 0
			if isServed && isInside && !slices.ContainsFunc(t.Served.AppendMatching(nil, q), hasTwin) {
				e = keyEffect(r.Key, fmt.Sprintf("serves %s to everyone, because it doesn't inherit the listeners of route %q", placeOf(q), private.ID), private.Key)
				e.remedy = "give it the same listeners, or allowAnonymous if it is meant to be public"
				return e, true
			}
		}
		return e, false
	})
}

// comparePairs calls compare for the overlapping routes of two kinds, of which one has changed. It returns at most one finding for each
// route of the first kind, which is configured and has content.
func (s *sampler) comparePairs(isFirst, isSecond func(*plan.Route) bool, compare func(first, second *plan.Route) (effect, bool)) (found []effect) {
	counts := func(r *plan.Route) bool {
		return r.Layer != plan.LayerAnnounced && r.Spec.ManagedBy == "" && r.HasContent() && isFirst(r)
	}
	near := func(r *plan.Route, is func(*plan.Route) bool) []*plan.Route {
		own := ruleOf(r)
		return s.near(s.RoutesAfter.Served, own, func(rule *routing.Rule) bool { return is(routeOf(rule)) && rule.Outline().Overlaps(own.Outline()) })
	}
	reported := map[string]bool{}
	try := func(first, second *plan.Route) {
		if reported[first.Key] {
			return
		}
		if e, is := compare(first, second); is {
			found, reported[first.Key] = append(found, e), true
		}
	}
	for r := range s.routes(s.all) {
		if counts(r) {
			for _, second := range near(r, isSecond) {
				try(r, second)
			}
		}
		if !s.all && isSecond(r) {
			for _, first := range near(r, counts) {
				try(first, r)
			}
		}
	}
	return found
}
