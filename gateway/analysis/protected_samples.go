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
	// undecided is the result of selection.Table.Undecided after the change.
	undecided        *plan.Route
	isNewlyUndecided bool
	guardEdited      bool // the change affects the guard
}

// protectedSamples has the samples of a change.
type protectedSamples struct {
	list   []protectedSample
	gaveUp bool
}

// protectedSamples returns the samples that a guard binds, has bound, or would bind on another host. It caches the result.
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
	hosts := selection.OwnHosts // a lint needs only the guards that conflict
	if !c.all {
		editedBefore, editedAfter = c.RoutesBefore.Only(keys), c.RoutesAfter.Only(keys)
		hosts = selection.AllHosts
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
		guards := slices.Concat(s.guardsAround(r, now, hosts), s.guardsAround(r, editedBefore, hosts))
		if old := c.Before.Results.Get(key).GetRoute(); edited[key] && !c.all && c.hasMoved(old, r) {
			guards = append(guards, s.guardsAmong(c.RoutesBefore.Around(c.Before, old, selection.UnnamedHosts))...)
		}
		for _, guard := range guards {
			if isRefused := s.collectSamples(protectedSample{route: r, guard: guard, guardEdited: edited[guard.Key]}); isRefused {
				break // on a shared server, each site may be open for the guards of all others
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
	searches := pathSearches{}
	for _, t := range tables {
		for guard := range t.Protections.Routes() {
			searches.add(t.Plan.Deliveries(guard, plan.Configured).Listed(), guardedStarts(guard))
			onlyMoves := s.Before.Results.Get(guard.Key) == s.After.Results.Get(guard.Key) // it binds the routes inside it at any backend
			if guard.Spec.NamesPaths() && !onlyMoves {
				for _, inside := range s.near(s.RoutesAfter.Served, foldedIgnoringCase(guard), func(*routing.Rule) bool { return true }) {
					exposed[inside.Key] = false
				}
			}
		}
	}
	for _, key := range s.routesFound(searches.withClusters(s.Change)) {
		exposed[key] = false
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

// foldedIgnoringCase returns a guard's FoldedRule, for a search among rules with capitals.
func foldedIgnoringCase(guard *plan.Route) *routing.Rule {
	rule := guard.FoldedRule(false)
	rule.Fold = true
	return rule
}

// guardsAround returns the routes of a table that may bind r.
func (s *sampler) guardsAround(r *plan.Route, t *selection.Table, hosts selection.Hosts) []*plan.Route {
	return s.guardsAmong(t.Around(s.After, r, hosts))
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

// collectSamples completes a sample for each request of its two routes, and keeps those that protection concerns. It reports
// whether one of them needs a decision of the operator.
func (s *sampler) collectSamples(sample protectedSample) (isRefused bool) {
	for q, after := range s.requestsFor(sample.route, sample.guard) {
		sample.Request, sample.after = q, after
		sample.before = s.RoutesBefore.Decide(q, s.RoutesBefore.Match(q))
		sample.undecided = s.RoutesAfter.Undecided(q, after)
		sample.isNewlyUndecided = sample.undecided != nil && s.RoutesBefore.Undecided(q, sample.before) == nil
		isRefused = isRefused || (sample.isNewlyUndecided && !s.isRequired(sample, sample.undecided))
		wasKept := sample.before.Guard != nil || (sample.before.Route == nil && sample.guardEdited)
		if wasKept || after.Guard != nil || sample.isNewlyUndecided {
			s.protected.list = append(s.protected.list, sample)
		}
	}
	return isRefused
}

// requestsFor yields a stranger's requests for paths of guard that r serves after the change, each with its decision.
func (s *sampler) requestsFor(r, guard *plan.Route) iter.Seq2[*routing.Request, selection.Result] {
	own, protected := ruleOf(r), guard.FoldedRule(false)
	paths := samplePaths(protected, own)
	if r.ChangesPath() || guard.ChangesPath() {
		ofOwn := samplePaths(own, own)
		paths = slices.Concat(paths, ofOwn, translate(samplePaths(protected, protected), guard, r, ofOwn[0]))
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
