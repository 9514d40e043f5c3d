package analysis

import (
	"slices"

	"grapevine/gateway/plan"
	"grapevine/gateway/routing"
)

// conflictingGuards finds the routes whose restrictions can't be combined with those that they inherit.
func conflictingGuards(c *Change) []effect {
	if c.After.Counts.RestrictedInheriting == 0 {
		return conflictingProtections(c)
	}
	s := newSampler(c)
	s.found = conflictingProtections(c)
	for _, change := range c.edits() {
		r := change.Now.GetRoute()
		if r == nil || !r.Restricted {
			continue
		}
		mayConflict := func(other *routing.Rule) bool {
			return other.Restricted && (other.InheritAccess || r.Spec.InheritAccess)
		}
		for _, other := range s.near(c.RoutesAfter.Served, ruleOf(r), mayConflict) {
			s.tryConflict(r, other)
			s.tryConflict(other, r)
		}
	}
	return s.found
}

// tryConflict records a finding if a request of r inherits restrictions from guard that contradict r's own, and so gets 503.
func (s *sampler) tryConflict(r, guard *plan.Route) {
	if !r.Spec.InheritAccess || r.Invalid || guard.Invalid {
		return
	}
	both := r.WithRestrictionsOf(guard)
	if !both.Invalid {
		return
	}
	t := &s.RoutesAfter
	for q := range s.requests(r, guard, samplePaths(ruleOf(r), ruleOf(guard))...) {
		d := t.Decide(q, t.Match(q))
		isGuarded := slices.ContainsFunc(slices.Collect(d.Guards()), func(g *plan.Route) bool { return sameKey(g, guard) })
		if isGuarded && t.Effective(d.Decision).Invalid {
			s.record(conflictEffect(r, guard, both))
			return
		}
	}
}

// conflictEffect returns the finding for a route whose copy with the restrictions of its guard is invalid. The last argument is that copy.
func conflictEffect(r, guard, both *plan.Route) effect {
	return keyEffect(r.Key, "some requests get 503, because "+both.Problem, guard.Key)
}
