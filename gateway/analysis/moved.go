package analysis

import (
	"fmt"
	"slices"

	"grapevine/gateway/plan"
	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
)

// near returns the routes in trie that may match some of the same requests as rule, and for which counts returns true. They are
// sorted by key, and don't include the rule's own route. rule may be nil.
func (s *sampler) near(trie *routing.Trie, rule *routing.Rule, counts func(*routing.Rule) bool) (routes []*plan.Route) {
	if rule == nil || !s.spend() {
		return nil
	}
	if s.neighbors == nil {
		s.neighbors = map[*routing.Trie]*routing.Neighbors{}
	}
	if s.neighbors[trie] == nil {
		s.neighbors[trie] = trie.Neighbors()
	}
	if r := routeOf(rule); r.InheritsAccess() || r.Spec.ManagedBy != "" { // its guards may have any conditions
		rule = new(*rule)
		rule.Conditions = nil
	}
	all := s.neighbors[trie].Near(rule)
	s.charge(len(all) / neighborsPerSample)
	for _, other := range all {
		if other.ID != rule.ID && counts(other) && selects(routeOf(other)) {
			routes = append(routes, routeOf(other))
		}
	}
	xslices.SortBy(routes, func(r *plan.Route) string { return r.Key })
	return slices.Compact(routes)
}

// sampleMoves adds the requests that a change may pass to another route, or to another version of their route. For example, deleting a
// protected /admin/{**rest} passes its requests to a catch-all.
func (s *sampler) sampleMoves() {
	hasRules := hasRestrictions(s.Before) || s.Before.HasPolicies() || s.Before.Settings.Tenancy != nil
	if !hasRules && s.Requirements == nil && s.RequirementsBefore == nil {
		return
	}
	for _, change := range s.edits() {
		if s.work == 0 {
			return
		}
		old, now := change.Old.GetRoute(), change.Now.GetRoute()
		was, is := ruleOf(old), ruleOf(now)
		stays := was != nil && is != nil && selectsAlike(old, now)
		s.samplePair(old, now)
		s.sampleClosedPaths(change)
		if !stays {
			for _, to := range s.near(s.RoutesAfter.Served, was, was.Opens) {
				s.samplePair(old, to)
			}
			for _, from := range s.near(s.RoutesBefore.Served, is, is.Opens) {
				s.samplePair(from, now)
			}
		}
		if !stays || s.hasMoved(old, now) || change.Old == change.Now {
			s.sampleOtherHosts(now)
		}
		if was != nil && (was.InheritAccess || !stays || restricts(old) || s.Before.HasQuota(old)) {
			s.sampleInheritance(old)
		}
		if is != nil && !stays {
			s.sampleInheritance(now)
		}
	}
	for _, key := range s.routesOfRemappedTenants() {
		s.samplePair(s.Before.Results.Get(key).GetRoute(), s.After.Results.Get(key).GetRoute())
	}
}

// selectsAlike reports whether two versions of a route get the same requests.
func selectsAlike(old, now *plan.Route) bool {
	isScheduled := old.Spec.IsScheduled() || now.Spec.IsScheduled()
	return old.Layer == now.Layer && !isScheduled && spec.SameRequests(old.Spec, now.Spec) && old.Spec.InheritAccess == now.Spec.InheritAccess
}

// samplePair adds requests that the route from may have had, and that the route to may get. Either may be nil.
func (s *sampler) samplePair(from, to *plan.Route) {
	if from == nil || to == nil || !selects(from) || !selects(to) || !s.mayLose(from, to) {
		return
	}
	s.sample(to, from, samplePaths(ruleOf(from), ruleOf(to)))
	isSameWay := sameKey(from, to) && s.kindOf(from).paths == s.kindOf(to).paths // sampleProtectedPaths has these
	if !isSameWay && s.RoutesBefore.MeetsGuards(from) {
		for _, guard := range s.guardsAmong(s.RoutesBefore.Around(s.Before, from)) {
			if ruleOf(to).Outline().Overlaps(guard.FoldedRule(false).Outline()) || from.ChangesPath() || guard.ChangesPath() {
				s.sample(to, guardedBy(from, guard), guardedPaths(from, guard))
			}
		}
	}
}

// guardedBy returns a copy of r whose samples also have the hosts, methods and other conditions of a guard.
func guardedBy(r, guard *plan.Route) *plan.Route {
	both, own, other := new(*r), new(*r.Spec), guard.Spec
	own.Hosts = append(either(own.Hosts, nil), xslices.First(other.Hosts, sampledHosts)...)
	own.Clients = append(either(own.Clients, nil), xslices.First(other.Clients, 1)...)
	own.Methods, own.Headers, own.Query = slices.Concat(own.Methods, other.Methods), slices.Concat(own.Headers, other.Headers), slices.Concat(own.Query, other.Query)
	both.Spec = own
	return both
}

// mayLose returns false if it needs no sample to see that requests lose nothing by passing from one route to another.
func (s *sampler) mayLose(from, to *plan.Route) bool {
	if s.work == 0 || !hasContent(to) {
		return false
	}
	keepsChecks := from.HasCheck() && !closes(from) && s.checksOf(from) == s.checksOf(to) && (sameKey(from, to) || len(s.boundConsumers()) == 0)
	hasRequirements := s.Requirements != nil || s.RequirementsBefore != nil
	return (restricts(from) && !keepsChecks) || s.RoutesBefore.MeetsGuards(from) || s.Before.HasQuota(from) ||
		s.Before.NeedsTenant(from.Spec) || s.mayShare(from, to) || (hasRequirements && s.mayDemandLess(from, to))
}

// sample adds the requests for r and another route with some paths.
func (s *sampler) sample(r, other *plan.Route, paths []string) {
	for q := range s.requirementSamples(r, other, paths) {
		s.keep(s.decide(q, other))
	}
}

// sampleOtherHosts adds the requests with which a client avoids a restricted route by sending another host, for which r forwards them to the
// same backend. r may be nil.
func (s *sampler) sampleOtherHosts(r *plan.Route) {
	if r == nil || !r.HasContent() || r.StatesAccess() {
		return
	}
	own := ruleOf(r)
	isAvoided := func(rule *routing.Rule) bool {
		other := routeOf(rule)
		return len(rule.Hosts) > 0 && !slices.Equal(rule.Hosts, own.Hosts) && restricts(other) && s.reachesOldBackend(other, r) && s.dropsCheck(other, r)
	}
	for _, other := range s.near(s.RoutesBefore.Served, own, isAvoided) {
		anyHost := new(*other)
		anyHost.Spec = new(*other.Spec)
		anyHost.Spec.Hosts = nil
		for q := range s.requirementSamples(r, anyHost, samplePaths(own, ruleOf(other))) {
			s.keep(s.decide(q, other))
		}
	}
}

// sampleInheritance adds the requests of services and routes with inheritAccess that overlap a version of a changed route. They get the
// restrictions of the route that would otherwise have the request, even if it fails that route's conditions.
func (s *sampler) sampleInheritance(changed *plan.Route) {
	rule := ruleOf(changed)
	heirs := s.near(s.RoutesBefore.Served, rule, func(other *routing.Rule) bool { return other.Inherits() && other.Opens(rule) })
	if rule.InheritAccess {
		heirs = append(heirs, changed)
	}
	for _, heir := range heirs {
		own := ruleOf(heir)
		isLent := func(other *routing.Rule) bool {
			r := routeOf(other)
			return !other.Announced && (restricts(r) || s.Before.HasQuota(r)) && other.Outline().Overlaps(rule.Outline())
		}
		lenders := s.near(s.RoutesBefore.Served, own, isLent)
		for _, lender := range lenders {
			paths := slices.Concat(samplePaths(own, ruleOf(lender)), samplePaths(own, rule))
			s.sample(heir, withoutConditions(changed), paths)
			s.sample(heir, changed, paths)
			s.sample(heir, lender, paths)
		}
	}
}

// withoutConditions returns a copy of r that has only its hosts, listeners and paths. Samples for the copy don't meet r's other
// conditions.
func withoutConditions(r *plan.Route) *plan.Route {
	bare := *r
	bare.Spec = &spec.Route{Hosts: r.Spec.Hosts, Listeners: r.Spec.Listeners, Path: r.Spec.Path, PathRegex: r.Spec.PathRegex}
	return &bare
}

// losses returns a finding for each route whose samples lose something, such as a check or a quota. routes returns what counts for a sample
// before and after the change, and loss describes what it loses, or returns "".
func (s *sampler) losses(routes func(sample) (from, to *plan.Route), loss func(p sample, from, to *plan.Route) string) (found []effect) {
	reported := map[string]bool{}
	for _, p := range s.samples().list {
		from, to := routes(p)
		if from == nil || to == nil || reported[to.Key] || (restricts(from) && isVacant(from)) { // reopenedPaths reports a stopped service
			continue
		}
		problem := loss(p, from, to)
		if problem == "" {
			continue
		}
		reported[to.Key] = true
		if lender := s.After.Results.Get(to.Key).GetRoute(); lender != nil && lender.RespondsItself() {
			to = p.route
		}
		problem += ", such as " + placeOf(p.Request)
		if from.Key != to.Key {
			problem = fmt.Sprintf("takes requests from route %q: %s", from.ID, problem)
		}
		found = append(found, keyEffect(to.Key, problem, xslices.Except([]string{from.Key}, to.Key)...))
	}
	return found
}

// checkingRoutes returns the results of checkedBy for a sample before and after the change.
func (s *sampler) checkingRoutes(p sample) (from, to *plan.Route) {
	return s.checking(&s.RoutesBefore, p.before), s.checking(&s.RoutesAfter, p.after)
}
