package analysis

import (
	"bytes"
	"slices"
	"strings"

	"grapevine/gateway/auth/accessrule"
	"grapevine/gateway/plan"
	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
	"grapevine/gateway/steps/action"
	"grapevine/internal/base/xslices"
)

// This file finds the routes that bypass a stricter route without sharing requests with it. For example, the route admin protects
// a.example/admin/{**rest}, and the open route site forwards b.example/{**rest} to the same backend. A request for
// b.example/admin/users then reaches the protected pages.
//
// It needs no state before a change, so lint runs it too.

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

// matchesPath reports whether a route matches a path, if its hosts and conditions are ignored.
func matchesPath(r *plan.Route, path string) bool {
	bare := ruleOf(r)
	bare.Hosts, bare.Conditions = nil, nil
	alone := new(routing.Trie).Edit()
	alone.Insert(bare)
	return alone.Done().Match(&routing.Request{Path: []byte(path), Listener: spec.ListenerHTTP}).Rule != nil
}

// searchBackends compares the changed routes with those that may send the same paths to one of their backends.
func (s *bypassSearch) searchBackends() {
	searches := pathSearches{}
	s.ofCluster = map[*plan.Cluster][]string{}
	for _, r := range s.changed {
		searches.add(s.comparedBackends(r), r.PathStarts())
	}
	routes := xslices.Map(s.routesFound(searches.withClusters(s.Change)), func(key string) *plan.Route { return s.After.Results.Get(key).GetRoute() })
	routes = slices.DeleteFunc(routes, func(r *plan.Route) bool { return r == nil || !selects(r) })
	all := s.indexOf(routes, routes)
	changed := s.indexOf(xslices.Without(routes, func(r *plan.Route) bool { return s.changed[r.Key] == nil }), routes)
	for _, r := range routes {
		index := changed
		if s.changed[r.Key] != nil {
			index = all
		}
		trie := index.unprotected
		if r.StatesAccess() {
			trie = index.all
		}
		for _, first := range s.near(trie, s.atBackend(r), func(rule *routing.Rule) bool { return s.isWeaker(r, routeOf(rule)) }) {
			s.tryBackend(r, index.alike[first])
		}
	}
}

// stricterIndex has stricter routes by their backends and the paths that these receive. Of routes that differ only in their hosts or conditions,
// the tries have the first, and alike has all.
type stricterIndex struct {
	// unprotected leaves out the routes that protect a path of their backends. Only a route that states its own access can bypass these.
	all, unprotected *routing.Trie
	alike            map[*plan.Route][]*plan.Route
}

// indexOf returns the index of the stricter ones among some routes. others are all routes at their backends.
func (s *bypassSearch) indexOf(routes, others []*plan.Route) stricterIndex {
	type likeness struct {
		kind
		backends string
		vacant   bool        // a stopped service causes only a strict finding, which must not hide a warning
		alone    *plan.Route // set if newIn needs the result for exactly this route
	}
	all, unprotected := new(routing.Trie).Edit(), new(routing.Trie).Edit()
	first, alike := map[likeness]*plan.Route{}, map[*plan.Route][]*plan.Route{}
	for _, r := range routes {
		if s.checksOf(r) == noChecks || s.isSecondPort(r, others) {
			continue
		}
		rule := s.atBackend(r)
		l := likeness{kind: s.kindOf(r), backends: strings.Join(rule.Hosts, " "), vacant: isVacant(r)}
		if s.bypassed[r.Key] {
			l.alone = r
		}
		if first[l] == nil {
			first[l] = r
			all.Insert(rule)
			if !protectsAllRequests(r) {
				unprotected.Insert(rule)
			}
		}
		alike[first[l]] = append(alike[first[l]], r)
	}
	return stricterIndex{all.Done(), unprotected.Done(), alike}
}

// protectsAllRequests reports whether a route protects a path of its backends, whatever the method, headers and query of a request are.
func protectsAllRequests(r *plan.Route) bool {
	hasConditions := len(r.Spec.Methods)+len(r.Spec.Headers)+len(r.Spec.Query)+len(r.Spec.Clients) > 0
	return r.HasCheck() && r.Layer != plan.LayerAnnounced && r.Spec.ManagedBy == "" && r.Spec.OnDefaultListener() && !hasConditions && r.ForwardedPath().Literals() > 0
}

// atBackend returns a rule that matches at least the paths which a route forwards, in any case. It has the route's backends in place of
// hosts, so that near finds the routes that have both a backend and a path in common.
func (s *bypassSearch) atBackend(r *plan.Route) *routing.Rule {
	rule := routing.NewRule(r.ID, &spec.Route{Path: r.Spec.Path, PathRegex: r.Spec.PathRegex, CaseInsensitive: true}, r)
	if r.ChangesPath() {
		rule.Regex, rule.Path = nil, r.ForwardedPath()
	}
	rule.Hosts = s.comparedBackends(r)
	return rule
}

// isWeaker reports whether r lacks a check of a stricter route. Another kind of check, such as API keys beside a login, is a deliberate second
// way in, unless the stricter route has only a part of r's paths.
func (s *bypassSearch) isWeaker(r, stricter *plan.Route) bool {
	own, wanted := s.checksOf(r), s.checksOf(stricter)
	if own == wanted || !s.spend() {
		return false
	}
	isAlternative := own.Private() || stricter.ForwardedPath().Literals() <= r.ForwardedPath().Literals()
	return own.loses(wanted, accessrule.ReviewOfBackends) && !(isAlternative && own.addsTo(wanted))
}

// tryBackend takes sample paths that one of some alike routes receives, and looks for a request with which r sends the same path to the
// backend.
func (s *bypassSearch) tryBackend(r *plan.Route, alike []*plan.Route) {
	first := alike[0]
	if !s.isSuspect(r, first, forwardedDepth) {
		return
	}
	a, b := ruleOf(r), ruleOf(first)
	own, restricted := append(samplePaths(a, a), rewrittenPaths(r.Spec)...), samplePaths(b, b)
	for _, path := range either(append(samplePaths(a, b), restricted...), translate(own, r, first, restricted[0])) {
		if !matchesPath(first, path) {
			continue
		}
		i := slices.IndexFunc(alike, func(each *plan.Route) bool { return s.receives(each, each, nil, path) })
		if i < 0 {
			continue
		}
		stricter := alike[i]
		for _, other := range translate([]string{path}, stricter, r, own[0]) {
			if !s.reported[bypass{open: r.Key, stricter: stricter.Key}] {
				s.tryPath(r, stricter, other)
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
