package analysis

import (
	"iter"
	"slices"
	"strings"

	"grapevine/gateway/plan"
	"grapevine/gateway/plan/selection"
	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
)

// This file makes the sample requests around a change, and decides each before and after it. All rules that ask what a write does to
// requests read this one list. The search starts from the changed routes and the indexes of their backends, so its cost doesn't depend on
// unrelated routes. moved.go adds the requests that may pass from one route to another.

const (
	// samplesPerRelated is what each route that a protected path may concern adds to the budget.
	samplesPerRelated = 200
	// sampledHosts is how many of a guard's hosts are tried for a route that may serve any of them.
	sampledHosts = 3
	// Up to fewRoutes routes are tried with all their guards, and not only with the changed ones. If a route has at most maxNested guards,
	// the path of each is tried with the hosts and conditions of all.
	fewRoutes, maxNested = 100, 8
)

// sample is a request, with what it gets before and after a change.
type sample struct {
	*routing.Request
	// route gets it after the change. other is the second route for which it was made: one that protects its path, or may have had it.
	route, other  *plan.Route
	before, after selection.Result
}

// sampleList has the samples of a change, sorted by the keys of their routes.
type sampleList struct {
	list   []sample
	gaveUp bool
}

// samples returns the samples of the change. It caches the result.
func (c *Change) samples() *sampleList {
	if c.sampled != nil {
		return c.sampled
	}
	c.sampled = new(sampleList)
	s := newSampler(c)
	if c.RoutesBefore.Protections.Any() || c.RoutesAfter.Protections.Any() {
		s.sampleProtectedPaths()
	}
	if !c.all && c.rechecked == nil {
		s.sampleMoves()
	}
	slices.SortStableFunc(c.sampled.list, func(a, b sample) int { return strings.Compare(a.route.Key, b.route.Key) })
	c.sampled.gaveUp = s.work == 0
	return c.sampled
}

// decide returns the sample for a request that was made for another route.
func (c *Change) decide(q *routing.Request, other *plan.Route) sample {
	before, after := c.RoutesBefore.Decide(q, c.RoutesBefore.Match(q)), c.RoutesAfter.Decide(q, c.RoutesAfter.Match(q))
	return sample{Request: q, route: after.Route, other: other, before: before, after: after}
}

// keep adds a sample to the list, unless no route gets it.
func (s *sampler) keep(p sample) {
	if p.route != nil && p.after.Err == nil && p.before.Err == nil {
		s.sampled.list = append(s.sampled.list, p)
	}
}

// sampleProtectedPaths adds requests for the paths that one route protects, or has protected, and another one serves.
func (s *sampler) sampleProtectedPaths() {
	keys := s.editedRoutes()
	editedBefore, editedAfter := new(selection.Table), new(selection.Table)
	if !s.all {
		editedBefore, editedAfter = s.RoutesBefore.Only(keys), s.RoutesAfter.Only(keys)
	}
	exposed := s.exposedBy(keys, editedBefore, editedAfter)
	if s.Budget == 0 {
		s.work += samplesPerRelated * len(exposed)
	}
	for key, isReached := range xslices.ByKey(exposed) {
		old, r := s.Before.Results.Get(key).GetRoute(), s.After.Results.Get(key).GetRoute()
		if r == nil || !r.HasContent() {
			continue
		}
		guards := slices.Concat(s.guardsAround(r, editedAfter), s.guardsAround(r, editedBefore))
		if isReached || len(exposed) <= fewRoutes {
			all := s.guardsAround(r, &s.RoutesAfter)
			if !s.all && old != nil && selects(old) {
				all = append(all, s.guardsAmong(s.RoutesBefore.Around(s.Before, old))...)
			}
			if isReached || len(all) <= 2*maxNested { // each is in both tables
				guards = append(all, guards...)
			}
		}
		s.sampleGuards(r, guards)
	}
}

// sampleGuards adds the requests that r serves for the paths of some guards, which may be repeated.
func (s *sampler) sampleGuards(r *plan.Route, guards []*plan.Route) {
	closings, seen := 0, map[*plan.Route]bool{} // on a shared server, each site may be closed by the guards of all others
	guards = slices.DeleteFunc(guards, func(guard *plan.Route) (isRepeated bool) {
		isRepeated, seen[guard] = seen[guard], true
		return isRepeated
	})
	var nested []*plan.Route
	if len(guards) <= maxNested && !s.all {
		nested = guards
	}
	for _, guard := range guards {
		isElsewhere := len(r.Spec.Hosts) > 0 && len(guard.Spec.Hosts) > 0 && !plan.ShareHosts(ruleOf(r).Hosts, ruleOf(guard).Hosts)
		if isElsewhere && closings >= maxGuards && s.After.Results.Get(guard.Key).OperatorsRoute() == guard {
			continue
		}
		closes := false
		for q, after := range s.requestsFor(r, guard, nested...) {
			p := sample{Request: q, route: r, other: guard, before: s.RoutesBefore.Decide(q, s.RoutesBefore.Match(q)), after: after}
			s.keep(p)
			closes = closes || (after.Closed == selection.Protected && (s.all || p.before.Closed == selection.Open))
		}
		if closes {
			closings++
		}
	}
}

// hasMoved reports whether a route forwards to other backends after the change. old may be nil.
func (c *Change) hasMoved(old, now *plan.Route) bool {
	return sameKey(old, now) && old.HasContent() && !slices.Equal(c.Before.Deliveries(old, plan.Configured).Listed(), c.After.Deliveries(now, plan.Configured).Listed())
}

// editedRoutes returns the sorted keys of the routes that select, check or forward requests differently after the change, and of their twins.
func (s *sampler) editedRoutes() (edited []string) {
	c := s.Change
	sameBackends := map[[2]*plan.Cluster]bool{} // a cluster may have thousands of routes
	keepsBackends := func(was, is *plan.Cluster) bool {
		pair := [2]*plan.Cluster{was, is}
		if _, known := sameBackends[pair]; !known {
			sameBackends[pair] = slices.Equal(c.Before.SharedEndpoints(was), c.After.SharedEndpoints(is))
		}
		return sameBackends[pair]
	}
	for _, change := range c.changes {
		if !strings.HasPrefix(change.Key, plan.RoutePrefix) {
			continue
		}
		isKept := !c.all && c.keepsRoute(change)
		if !isKept || !slices.EqualFunc(c.Before.ClustersOf(change.Old.Route), c.After.ClustersOf(change.Now.Route), keepsBackends) {
			edited = append(edited, change.Key)
		}
		if !isKept && !c.all {
			edited = append(edited, append(s.twinsOf(change.Old.GetRoute()), s.twinsOf(change.Now.GetRoute())...)...)
		}
	}
	return xslices.Distinct(edited)
}

// twinsOf returns the keys of the private routes, and of those for certain clients, that have the path of r. With r, they no longer protect
// that path from other routes. r may be nil.
func (s *sampler) twinsOf(r *plan.Route) []string {
	if r == nil || !selects(r) {
		return nil
	}
	anywhere := *r.Spec
	anywhere.Listeners, anywhere.Clients = []spec.ListenerName{routing.AnyListener}, nil
	own := routing.NewRule(r.ID, &anywhere, r)
	isTwin := func(rule *routing.Rule) bool {
		other := routeOf(rule).Spec
		return (len(other.Clients) > 0 || !other.OnDefaultListener()) && rule.Depth() == own.Depth()
	}
	return xslices.Map(s.near(s.RoutesAfter.Served, own, isTwin), func(twin *plan.Route) string { return twin.Key })
}

// exposedBy returns the keys of the routes whose protection may change with the edited routes. The value is true if the route may get
// other requests than before, so that all guards count for it, and not only the edited ones. tables have the edited guards of each plan.
func (s *sampler) exposedBy(edited []string, tables ...*selection.Table) map[string]bool {
	exposed := map[string]bool{}
	searches, protectsFiles := pathSearches{}, false
	hasSites := map[string]bool{} // by the backends of a guard, which thousands may share
	for _, t := range tables {
		for guard := range t.Protections.Routes() {
			backends := t.Plan.Deliveries(guard, plan.Configured).Listed()
			if !s.keepsProtection(guard.Key) {
				backends = t.Plan.ProtectedBackends(guard)
			}
			searches.add(backends, restrictedStarts(guard))
			protectsFiles = protectsFiles || (guard.Protects() && guard.Files() != nil)
			onlyMoves := s.Before.Results.Get(guard.Key) == s.After.Results.Get(guard.Key) // it binds the routes inside it at any backend
			if !onlyMoves || len(guard.Spec.Clients) > 0 || len(guard.Spec.Hosts) == 0 {   // these depend on the backends of other routes
				for _, inside := range s.near(s.RoutesAfter.Served, foldedIgnoringCase(guard), s.mayBeInside(guard, backends, hasSites)) {
					exposed[inside.Key] = false
				}
			}
		}
	}
	for _, key := range s.routesFound(searches.withClusters(s.Change)) {
		exposed[key] = false
	}
	if protectsFiles {
		for r := range s.routes(true) {
			if r.Spec.Static != nil || r.Spec.StaticFirst != nil {
				exposed[r.Key] = false
			}
		}
	}
	for _, key := range s.routesFound(s.besideTenantClusters().withClusters(s.Change)) {
		exposed[key] = true
	}
	for _, key := range edited {
		exposed[key] = true
		old, now := s.Before.Results.Get(key).GetRoute(), s.After.Results.Get(key).GetRoute()
		if old == nil || !selects(old) || (now != nil && spec.SameRequests(old.Spec, now.Spec)) {
			continue
		}
		for _, heir := range s.near(s.RoutesAfter.Served, ruleOf(old), ruleOf(old).Opens) {
			exposed[heir.Key] = true
		}
	}
	return exposed
}

// mayBeInside returns a filter for the rules that overlap a guard. One without hosts leaves all sites alone, unless one has its backends.
func (s *sampler) mayBeInside(guard *plan.Route, backends []string, hasSites map[string]bool) func(*routing.Rule) bool {
	if len(guard.Spec.Hosts) > 0 || guard.Spec.RejectsAll() {
		return func(*routing.Rule) bool { return true }
	}
	name := strings.Join(backends, " ")
	reachesSites, isKnown := hasSites[name]
	if !isKnown {
		reachesSites = slices.ContainsFunc(slices.Collect(s.After.RoutesTo(s.After.WithClusters(backends))), func(key string) bool {
			r := s.After.Results.Get(key).GetRoute()
			return r != nil && len(r.Spec.Hosts) > 0
		})
		hasSites[name] = reachesSites
	}
	return func(rule *routing.Rule) bool { return reachesSites || len(rule.Hosts) == 0 || rule.Announced }
}

// keepsProtection reports whether a route has the same kinds of checks for the same requests and backends after the change. Then the
// clusters of all tenants need no visit.
func (c *Change) keepsProtection(key string) bool {
	old, now := c.Before.Results.Get(key).OperatorsRoute(), c.After.Results.Get(key).OperatorsRoute()
	if old == nil || now == nil || c.hasMoved(old, now) {
		return false
	}
	return old.Kinds() == now.Kinds() && spec.SameRequests(old.Spec, now.Spec) && old.ForwardedPath().Shape() == now.ForwardedPath().Shape()
}

// foldedIgnoringCase returns a guard's FoldedRule, for a search among rules with capitals.
func foldedIgnoringCase(guard *plan.Route) *routing.Rule {
	rule := guard.FoldedRule(false)
	rule.Fold = true
	return rule
}

// guardsAround returns the routes of a table that may bind r.
func (s *sampler) guardsAround(r *plan.Route, t *selection.Table) []*plan.Route {
	return s.guardsAmong(t.Around(s.After, r))
}

func (s *sampler) guardsAmong(searches []selection.Search) (guards []*plan.Route) {
	for _, search := range searches {
		isCandidate := func(other *routing.Rule) bool {
			return search.Counts(other) && other.Outline().Overlaps(search.Rule.Outline())
		}
		guards = append(guards, s.near(search.Trie, search.Rule, isCandidate)...)
	}
	xslices.SortBy(guards, func(guard *plan.Route) string { return guard.Key })
	return slices.Compact(guards)
}

// guardedPaths returns some paths of r that a guard may protect, as clients send them or as the backend receives them.
func guardedPaths(r, guard *plan.Route) []string {
	own, protected := ruleOf(r), guard.FoldedRule(false)
	paths := samplePaths(protected, own)
	if protected.Regex != nil { // people read the samples, and those of an expression that ignores case are in capitals
		paths = samplePaths(routing.NewRule(guard.ID, &spec.Route{PathRegex: guard.Spec.PathRegex}, nil), own)
	}
	if r.ChangesPath() || guard.ChangesPath() {
		ofOwn := samplePaths(own, own)
		paths = slices.Concat(paths, ofOwn, translate(samplePaths(protected, protected), guard, r, ofOwn[0]))
	}
	if files, ofGuard := r.Files(), guard.Files(); files != nil && ofGuard != nil {
		names := ofGuard.FoldedRule(false)
		paths = append(paths, translate(samplePaths(names, names), ofGuard, files, samplePaths(own, own)[0])...)
	}
	return xslices.Distinct(paths)
}

// requestsFor yields a stranger's requests for paths of guard that r serves after the change, each with its decision. They also have the
// hosts, methods and clients of other guards.
func (s *sampler) requestsFor(r, guard *plan.Route, others ...*plan.Route) iter.Seq2[*routing.Request, selection.Result] {
	paths := guardedPaths(r, guard)
	stranger := &spec.Route{Methods: slices.Clone(guard.Spec.Methods), Headers: guard.Spec.Headers, Query: guard.Spec.Query}
	if len(r.Spec.Hosts) == 0 {
		stranger.Hosts = []spec.Host{""}
	}
	for _, each := range append([]*plan.Route{guard}, others...) {
		if clients := each.Spec.Clients; len(clients) > 0 { // its own clients get its checks, and all others 404
			stranger.Clients = append(stranger.Clients, "", clients[0])
		}
		if methods := each.Spec.Methods; len(methods) > 0 && guard.Spec.Methods == nil {
			stranger.Methods = append(stranger.Methods, "", methods[0])
		}
		for _, host := range xslices.First(each.Spec.Hosts, sampledHosts) {
			if len(r.Spec.Hosts) == 0 || (spec.Grant{Hosts: r.Spec.Hosts}).CoversHosts(host) {
				stranger.Hosts = append(stranger.Hosts, host)
			}
		}
	}
	return func(yield func(*routing.Request, selection.Result) bool) {
		for q := range s.requests(r, &plan.Route{Spec: stranger}, paths...) {
			d := s.RoutesAfter.Decide(q, s.RoutesAfter.Match(q))
			if d.Err == nil && sameKey(d.Route, r) && !yield(q, d) {
				return
			}
		}
	}
}
