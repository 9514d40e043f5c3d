package analysis

import (
	"cmp"
	"fmt"
	"slices"

	"grapevine/gateway/plan"
	"grapevine/gateway/plan/selection"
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

// moveSearch finds the requests that lose something, such as a check or a quota, because a change moves them to another route or
// to another version of their route. For example, deleting a protected /admin/{**rest} moves its requests to an open catch-all.
//
// The search pairs each changed route with the routes that overlap it, and routes sample requests before and after the change.
// The rule that uses it supplies the functions.
type moveSearch struct {
	*sampler
	// matters reports whether a route from before the change has anything that its requests could lose.
	matters func(*plan.Route) bool
	// loss describes what a request loses by moving between two routes. It returns "" if that is nothing.
	loss func(from, to *plan.Route) string
	// selected returns the route that counts for a request in a table, such as the route whose checks apply.
	selected func(*selection.Table, *routing.Request) *plan.Route
	// leavesRequired means that the requests that a requirement selects are skipped, because changedDemands compares them.
	leavesRequired bool
	// compare, if set, judges each sample in place of loss. It records the finding itself, and reports whether there is one.
	compare  func(q *routing.Request, from, to *plan.Route) bool
	reported map[string]bool // the keys of the routes that already have a finding
}

// run returns at most one finding for each route that gets such requests.
func (s moveSearch) run() []effect {
	if s.reported == nil {
		s.reported = map[string]bool{}
	}
	hasServices := s.Before.Counts.Inheriting > 0
	for range s.Before.View.Under(plan.InstancePrefix) {
		hasServices = true
		break
	}
	for _, change := range s.edits() {
		if s.work == 0 {
			break
		}
		old, now := change.Old.GetRoute(), change.Now.GetRoute()
		was, is := ruleOf(old), ruleOf(now)
		stays := false
		if was != nil && is != nil {
			s.tryPair(old, now)
			stays = old.Layer == now.Layer && !old.Spec.IsScheduled() && !now.Spec.IsScheduled() && spec.SameRequests(old.Spec, now.Spec)
			stays = stays && old.Spec.InheritAccess == now.Spec.InheritAccess
		}
		if was != nil && was.InheritAccess {
			s.tryGuards(old)
		}
		if old != nil && !stays && s.matters(old) {
			for _, to := range s.near(s.RoutesAfter.Served, was, was.Opens) {
				s.tryPair(old, to)
			}
		}
		if !stays {
			for _, from := range s.near(s.RoutesBefore.Served, is, func(r *routing.Rule) bool { return s.matters(routeOf(r)) && is.Opens(r) }) {
				s.tryPair(from, now)
			}
		}
		if hasServices && (!stays || s.loss(old, now) != "") {
			s.tryServices(was)
			s.tryServices(is)
		}
	}
	return s.found
}

// tryPair tries requests that both routes may match, unless these would lose nothing by moving.
func (s moveSearch) tryPair(from, to *plan.Route) {
	mayLoseToken := from.Key != to.Key && from.NeedsToken() && to.Kinds()&plan.Who == 0 && s.After.Counts.Restricted > 0 // to the check of a guard
	if s.work > 0 && !s.reported[to.Key] && (s.loss(from, to) != "" || mayLoseToken) {
		s.try(from, to, samplePaths(ruleOf(from), ruleOf(to)))
	}
}

// tryGuards tries the requests for which old, the earlier version of a route with inheritAccess, may have inherited the checks of
// a guard.
func (s moveSearch) tryGuards(old *plan.Route) {
	own := ruleOf(old)
	for _, guard := range s.near(s.RoutesBefore.Served, own, func(r *routing.Rule) bool { return r.Restricted }) {
		paths := samplePaths(own, ruleOf(guard))
		s.try(old, guard, paths)
		s.try(old, withoutConditions(guard), paths)
	}
}

// tryServices tries the requests of the routes that inherit access and overlap a changed rule, which may be nil. These routes
// haven't changed, but they inherit their checks from the route that would otherwise get the request, and that may have.
func (s moveSearch) tryServices(changed *routing.Rule) {
	for _, service := range s.near(s.RoutesBefore.Served, changed, (*routing.Rule).Inherits) {
		own := ruleOf(service)
		paths := samplePaths(own, changed)
		s.try(service, withoutConditions(routeOf(changed)), paths) // a guard also checks the requests that fail its conditions
		guarding := s.near(s.RoutesBefore.Served, own, func(r *routing.Rule) bool { return s.matters(routeOf(r)) })
		if len(guarding) > 0 {
			s.try(service, routeOf(changed), paths)
		}
		for _, behind := range guarding {
			s.try(behind, routeOf(changed), append(samplePaths(own, ruleOf(behind)), paths...))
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

// try routes the samples for two routes and these paths before and after the change, and records what each sample loses.
func (s moveSearch) try(a, b *plan.Route, paths []string) {
	samples := s.requests(b, a, paths...)
	needsExceptions := s.leavesRequired && s.Requirements != nil // a requirement may cover all plain samples, but not its exceptPaths
	if s.compare != nil || needsExceptions {
		samples = s.requirementSamples(b, a, paths)
	}
	for q := range samples {
		from, to := s.selected(&s.RoutesBefore, q), s.selected(&s.RoutesAfter, q)
		if from == nil || to == nil || s.reported[to.Key] {
			continue
		}
		if s.compare != nil {
			s.reported[to.Key] = s.compare(q, from, to)
			continue
		}
		switch problem := s.loss(from, to); {
		case problem == "":
		case guards(from) && isVacant(from): // reopenedPaths reports it
		case s.leavesRequired && s.demandsOn(s.after(), to, q).required:
			if problem == lostTenant || problem == furtherConsumers {
				s.record(keyEffect(to.Key, problem).as(demandsReduced))
			}
		default:
			problem += ", such as " + placeOf(q)
			if from.Key != to.Key {
				problem = fmt.Sprintf("takes requests from route %q: %s", from.ID, problem)
			}
			s.reported[to.Key] = true
			if guard := s.After.Results.Get(to.Key).GetRoute(); guard != nil && guard.RespondsItself() { // it may only lend its checks
				to = cmp.Or(s.RoutesAfter.Decide(q, s.RoutesAfter.Match(q)).Route, to)
			}
			s.add(to, from, problem, "")
		}
	}
}
