package analysis

import (
	"bytes"
	"cmp"
	"slices"
	"strings"

	"grapevine/gateway/auth/accessrule"
	"grapevine/gateway/plan"
	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
	"grapevine/gateway/steps/action"
	"grapevine/internal/base/xslices"
)

// This file finds the routes that bypass a guard without sharing requests with it. For example, the route admin protects
// a.example/admin/{**rest}, and the open route site forwards b.example/{**rest} to the same backend. A request for
// b.example/admin/users then reaches the protected pages.
//
// To avoid comparing all pairs of routes, the search groups them into entrances, and compares only entrances that share paths at
// a backend.

// entrance identifies the routes that have the same checks, and send paths with the same prefix to the same backend.
type entrance struct {
	target string // the backend, a space, and the result of startAtBackend, such as "10.0.0.5:80 /admin/"
	checks *checks
}

// maxCompared is the number of a cluster's backends at which the search compares its routes with others. Each multiplies the work.
const maxCompared = 9

// comparedBackends returns the backends at which the search compares a route with others. Of a large cluster, it takes the first
// ones that the routes of other clusters reach too.
func (s *bypassSearch) comparedBackends(r *plan.Route) (backends []string) {
	for _, d := range s.After.Deliveries(r, plan.Direct) {
		compared, isKnown := s.ofCluster[d.Cluster]
		if !isKnown {
			compared = plan.Deliveries{d}.Reached()
			if len(compared) > maxCompared {
				isAlone := func(backend string) bool { return backend != d.ID && !s.sharesEndpoint(d.Cluster, backend) }
				compared = xslices.First(slices.DeleteFunc(compared, isAlone), maxCompared)
			}
			s.ofCluster[d.Cluster] = compared
		}
		backends = append(backends, compared...)
	}
	return backends
}

// startAtBackend returns the prefix that all paths of a route have when the backend receives them, in lower case and with a final
// slash.
func startAtBackend(r *spec.Route) string {
	if r.Rewrite != nil {
		return "/"
	}
	kept := strings.TrimPrefix(literalStart(r.Path), literalStart(r.PathRemovePrefix))
	return strings.ToLower(strings.TrimSuffix(string(r.PathPrefix), "/") + kept + "/")
}

// guardGroup has guards with the same paths, methods, checks and backend, such as one route for each of 1,000 hosts. A route that
// bypasses one of them at the backend bypasses all, so one comparison is enough.
type guardGroup struct {
	routes    []*plan.Route
	receivers map[string]*plan.Route // by path, the first route that gets requests for it, or nil
}

// comparison identifies a pair of a route and a guardGroup, so that it is compared once. Without it, the pair would be compared
// again for each destination that the two share.
type comparison struct {
	open, firstGuard *plan.Route
	guards           int
}

// groupsOf divides the guards of one entrance into groups.
func (s *bypassSearch) groupsOf(guards []*plan.Route) (groups []*guardGroup) {
	type groupKey struct {
		kind
		vacant bool        // a stopped service causes only a strict finding, which must not hide a warning
		alone  *plan.Route // set if newIn needs the result for exactly this guard, which then gets a group of its own
	}
	byKind := map[groupKey]*guardGroup{}
	for _, r := range guards {
		k := groupKey{kind: s.kindOf(r), vacant: isVacant(r)}
		if s.bypassed[r.Key] {
			k.alone = r
		}
		if byKind[k] == nil {
			byKind[k] = &guardGroup{receivers: map[string]*plan.Route{}}
			groups = append(groups, byKind[k])
		}
		byKind[k].routes = append(byKind[k].routes, r)
	}
	return groups
}

// receiverIn returns the first guard of a group that receives a request for path, or nil. It caches the result.
func (s *bypassSearch) receiverIn(g *guardGroup, path string) *plan.Route {
	receiver, known := g.receivers[path]
	if known {
		return receiver
	}
	// All routes of the group have the same paths. If the first doesn't match, the others need no samples.
	if matchesPath(g.routes[0], path) {
		if i := slices.IndexFunc(g.routes, func(r *plan.Route) bool { return s.receives(r, r, nil, path) }); i >= 0 {
			receiver = g.routes[i]
		}
	}
	g.receivers[path] = receiver
	return receiver
}

// matchesPath reports whether a route matches a path, if its hosts and conditions are ignored.
func matchesPath(r *plan.Route, path string) bool {
	bare := ruleOf(r)
	bare.Hosts, bare.Conditions = nil, nil
	alone := new(routing.Trie).Edit()
	alone.Insert(bare)
	return alone.Done().Match(&routing.Request{Path: []byte(path), Listener: spec.ListenerHTTP}).Rule != nil
}

// entrances returns the entrances that may share paths at a backend with a changed route, and the routes of each. The list is
// sorted by target, so an entrance is directly followed by those with longer prefixes.
func (s *bypassSearch) entrances() (list []entrance, routes map[entrance][]*plan.Route) {
	shared := map[string]string{} // by backend, the beginning that the paths of all changed routes have
	searches := pathSearches{}
	s.ofCluster = map[*plan.Cluster][]string{}
	for _, r := range s.changed {
		backends, start := s.comparedBackends(r), startAtBackend(r.Spec)
		searches.add(backends, r.PathStarts())
		for _, backend := range backends {
			shared[backend] = cmp.Or(shared[backend], start)
			if shared[backend] != start {
				shared[backend] = "/"
			}
		}
	}
	routes = map[entrance][]*plan.Route{}
	for _, key := range s.routesFound(searches.withClusters(s.Change)) {
		v := s.After.Results.Get(key)
		for _, backend := range s.comparedBackends(v.Route) {
			wanted := shared[backend]
			if wanted == "" {
				continue
			}
			if start := startAtBackend(v.Route.Spec); strings.HasPrefix(start, wanted) || strings.HasPrefix(wanted, start) {
				e := entrance{backend + " " + start, s.checksOf(v.Route)}
				if routes[e] == nil {
					list = append(list, e)
				}
				routes[e] = append(routes[e], v.Route)
			}
		}
	}
	slices.SortStableFunc(list, func(a, b entrance) int { return strings.Compare(a.target, b.target) })
	return list, routes
}

// searchBackends compares each pair of entrances of which one has a prefix of the other's paths, and at least one has a changed
// route.
func (s *bypassSearch) searchBackends() {
	list, routes := s.entrances()
	changed := map[entrance][]*plan.Route{}
	public := map[string][]*plan.Route{} // by target, the routes on default listeners
	for e, all := range routes {
		if !e.checks.Private() {
			public[e.target] = append(public[e.target], all...)
		}
		changed[e] = xslices.Without(all, func(r *plan.Route) bool { return s.changed[r.Key] == nil })
	}
	groups, changedGroups := map[entrance][]*guardGroup{}, map[entrance][]*guardGroup{}
	tries := map[entrance]openRoutes{}
	compare := func(open, strict entrance) {
		own, wanted := open.checks, strict.checks
		// Another kind of check, such as API keys beside a login, is a deliberate second way in. That doesn't hold if the strict route
		// protects only a part of the open route's paths.
		isAlternative := own.Private() || len(strict.target) <= len(open.target)
		if own == wanted || !s.spend() {
			return
		}
		if !own.loses(wanted, accessrule.ReviewOfBackends) || (isAlternative && own.addsTo(wanted)) {
			return
		}
		if _, known := groups[strict]; !known {
			hasTwin := func(guard *plan.Route) bool { return s.isSecondPort(guard, public[strict.target]) }
			groups[strict] = s.groupsOf(xslices.Without(routes[strict], hasTwin))
			changedGroups[strict] = s.groupsOf(xslices.Without(changed[strict], hasTwin))
		}
		if _, known := tries[open]; !known {
			tries[open] = s.triesOf(routes[open])
		}
		s.tryGroups(tries[open].changed, groups[strict])
		s.tryGroups(tries[open].unchanged, changedGroups[strict])
	}
	touched := xslices.Without(list, func(e entrance) bool { return len(changed[e]) == 0 })
	for i, wide := range list {
		later := touched
		if len(changed[wide]) > 0 {
			later, touched = list[i+1:], touched[1:]
		}
		for _, narrow := range later {
			if s.work <= 0 || !strings.HasPrefix(narrow.target, wide.target) {
				break
			}
			compare(wide, narrow)
			compare(narrow, wide)
		}
	}
}

// openRoutes has the routes of an entrance that may bypass a guard, indexed by their paths at the backend.
type openRoutes struct{ changed, unchanged *routing.Trie }

// triesOf returns the openRoutes for the routes of an entrance.
func (s *bypassSearch) triesOf(routes []*plan.Route) openRoutes {
	changed, unchanged := new(routing.Trie).Edit(), new(routing.Trie).Edit()
	for _, r := range routes {
		switch {
		case !s.judges(r) || !selects(r):
		case s.changed[r.Key] != nil:
			changed.Insert(atBackend(r))
		default:
			unchanged.Insert(atBackend(r))
		}
	}
	return openRoutes{changed.Done(), unchanged.Done()}
}

// atBackend returns a rule that matches at least the paths which a route forwards, in any case.
func atBackend(r *plan.Route) *routing.Rule {
	paths := &spec.Route{Path: r.Spec.Path, PathRegex: r.Spec.PathRegex, CaseInsensitive: true}
	if r.Spec.Rewrite != nil || r.Spec.PathPrefix != "" || r.Spec.PathRemovePrefix != "" {
		paths = &spec.Route{Path: "/{**rest}"}
	}
	return routing.NewRule(r.ID, paths, r)
}

// tryGroups compares each group of guards with those routes in open that may send the same paths to the backend.
func (s *bypassSearch) tryGroups(open *routing.Trie, groups []*guardGroup) {
	for _, g := range groups {
		for _, r := range s.near(open, atBackend(g.routes[0]), func(*routing.Rule) bool { return true }) {
			if !s.spend() {
				return
			}
			s.tryBackend(r, g)
		}
	}
}

// tryBackend takes sample paths that the guards in g receive, and looks for a request with which r sends the same path to the
// backend.
func (s *bypassSearch) tryBackend(r *plan.Route, g *guardGroup) {
	first := g.routes[0]
	pair := comparison{r, first, len(g.routes)}
	if s.compared[pair] || !s.isSuspect(r, first, forwardedDepth) {
		return
	}
	s.compared[pair] = true
	a, b := ruleOf(r), ruleOf(first)
	own, guarded := append(samplePaths(a, a), rewrittenPaths(r.Spec)...), samplePaths(b, b)
	for _, path := range either(append(samplePaths(a, b), guarded...), translate(own, r, first, guarded[0])) {
		guard := s.receiverIn(g, path)
		if guard == nil {
			continue
		}
		for _, other := range translate([]string{path}, guard, r, own[0]) {
			if !s.reported[bypass{open: r.Key, guard: guard.Key}] {
				s.tryPath(r, guard, other)
			}
		}
	}
}

// translate converts paths of the route from into paths of the route to that reach the backend as the same path. For example, if
// to removes the prefix /v2, and from removes nothing, /admin becomes /v2/admin. model is any path that to matches. Its first
// segments are tried as the prefix.
func translate(paths []string, from, to *plan.Route, model string) (found []string) {
	if from.Spec.PathRemovePrefix+to.Spec.PathRemovePrefix == "" && from.Spec.PathPrefix == to.Spec.PathPrefix && from.Spec.Rewrite == to.Spec.Rewrite {
		return paths
	}
	source, target := action.NewTarget(from.Spec), action.NewTarget(to.Spec)
	heads := strings.Split(model, "/")
	for _, path := range paths {
		wanted := forwardedPath(source, path)
		found = append(found, rewrittenTo(to.Spec, string(wanted))...)
		tails := strings.Split(string(wanted), "/")
		for i := range heads {
			for j := range tails {
				guess := "/" + strings.Join(slices.Concat(heads[1:i+1], tails[j+1:]), "/")
				if bytes.EqualFold(forwardedPath(target, guess), wanted) && !slices.Contains(found, guess) {
					found = append(found, guess)
				}
			}
		}
	}
	return found
}
