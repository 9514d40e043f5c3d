package analysis

import (
	"iter"
	"maps"
	"slices"
	"strings"

	"grapevine/gateway/plan"
	"grapevine/gateway/plan/selection"
	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
)

// This file finds requests for the paths that one route protects and another one serves. It starts from the changed routes and
// the indexes of their backends, so its cost doesn't depend on unrelated routes. protected.go judges these requests.

const (
	// samplesPerRelated is what each route that a protected path may concern adds to the budget.
	samplesPerRelated = 200
	// sampledHosts is how many of a guard's hosts are tried for a route that may serve any of them.
	sampledHosts = 3
)

// protectedSample is a request that route serves after a change, for a path of guard.
type protectedSample struct {
	*routing.Request
	route, guard  *plan.Route
	before, after selection.Result
	guardEdited   bool // the change affects the guard
}

// protectedSamples has the samples of a change.
type protectedSamples struct {
	list   []protectedSample
	gaveUp bool
}

// protectedSamples returns the samples that a guard binds or has bound. It caches the result.
func (c *Change) protectedSamples() *protectedSamples {
	if c.protected != nil {
		return c.protected
	}
	c.protected = new(protectedSamples)
	if !c.RoutesBefore.Protections.Any() && !c.RoutesAfter.Protections.Any() {
		return c.protected
	}
	s, edited := newSampler(c), c.editedRoutes()
	keys := slices.Sorted(maps.Keys(edited))
	editedBefore, editedAfter := new(selection.Table), new(selection.Table)
	if !c.all {
		editedBefore, editedAfter = c.RoutesBefore.Only(keys), c.RoutesAfter.Only(keys)
	}
	exposed := s.exposedBy(keys, editedBefore, editedAfter)
	if c.Budget == 0 {
		s.work += samplesPerRelated * len(exposed)
	}
	for key, isReached := range xslices.ByKey(exposed) {
		r := c.After.Results.Get(key).GetRoute()
		if r == nil || !r.HasContent() {
			continue
		}
		now := editedAfter
		if isReached {
			now = &c.RoutesAfter
		}
		guards := slices.Concat(s.guardsAround(r, now), s.guardsAround(r, editedBefore))
		if old := c.Before.Results.Get(key).GetRoute(); edited[key] && !c.all && c.hasMoved(old, r) {
			guards = append(guards, s.guardsAmong(c.RoutesBefore.Around(c.Before, old))...)
		}
		closings := 0 // on a shared server, each site may be closed by the guards of all others
		for _, guard := range guards {
			isElsewhere := len(r.Spec.Hosts) > 0 && len(guard.Spec.Hosts) > 0 && !plan.ShareHosts(ruleOf(r).Hosts, ruleOf(guard).Hosts)
			if isElsewhere && closings >= maxGuards && c.After.Results.Get(guard.Key).OperatorsRoute() == guard {
				continue
			}
			if s.collectSamples(protectedSample{route: r, guard: guard, guardEdited: edited[guard.Key]}) {
				closings++
			}
		}
	}
	c.protected.gaveUp = s.work == 0
	return c.protected
}

// hasMoved reports whether a route forwards to other backends after the change. old may be nil.
func (c *Change) hasMoved(old, now *plan.Route) bool {
	return sameKey(old, now) && old.HasContent() && !slices.Equal(c.Before.Deliveries(old, plan.Configured).Listed(), c.After.Deliveries(now, plan.Configured).Listed())
}

// editedRoutes returns the keys of the routes that select, check or forward requests differently after the change.
func (c *Change) editedRoutes() map[string]bool {
	edited := map[string]bool{}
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
			edited[change.Key] = true
		}
	}
	return edited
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
			searches.add(backends, guardedStarts(guard))
			protectsFiles = protectsFiles || (guard.Protects() && guard.Files() != nil)
			onlyMoves := s.Before.Results.Get(guard.Key) == s.After.Results.Get(guard.Key) // it binds the routes inside it at any backend
			if !onlyMoves {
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

// collectSamples completes a sample for each request of its two routes, and keeps those that protection concerns. It reports whether
// one of them is newly closed.
func (s *sampler) collectSamples(sample protectedSample) (closes bool) {
	for q, after := range s.requestsFor(sample.route, sample.guard) {
		sample.Request, sample.after = q, after
		sample.before = s.RoutesBefore.Decide(q, s.RoutesBefore.Match(q))
		wasKept := sample.before.Guard != nil || (sample.before.Route == nil && sample.guardEdited)
		if wasKept || after.Guard != nil {
			s.protected.list = append(s.protected.list, sample)
		}
		closes = closes || (after.Closed == selection.Protected && (s.all || sample.before.Closed == selection.Open))
	}
	return closes
}

// requestsFor yields a stranger's requests for paths of guard that r serves after the change, each with its decision.
func (s *sampler) requestsFor(r, guard *plan.Route) iter.Seq2[*routing.Request, selection.Result] {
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
	paths = xslices.Distinct(paths)
	stranger := &spec.Route{Methods: guard.Spec.Methods, Headers: guard.Spec.Headers, Query: guard.Spec.Query}
	if len(guard.Spec.Clients) > 0 { // its own clients get its checks, and all others 404
		stranger.Clients = []spec.CIDR{"", guard.Spec.Clients[0]}
	}
	if len(r.Spec.Hosts) == 0 {
		stranger.Hosts = []spec.Host{""}
	}
	for _, host := range xslices.First(guard.Spec.Hosts, sampledHosts) {
		if len(r.Spec.Hosts) == 0 || (spec.Grant{Hosts: r.Spec.Hosts}).CoversHosts(host) {
			stranger.Hosts = append(stranger.Hosts, host)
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
