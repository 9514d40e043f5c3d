package analysis

import (
	"bytes"
	"slices"
	"strings"

	"grapevine/gateway/plan"
	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
	"grapevine/gateway/steps/action"
)

// tryFurtherHosts finds the routes that let a client get past a guard by sending another host, or by using a default listener
// in place of the guard's private one.
func (s moveSearch) tryFurtherHosts() {
	edited := s.mayGainRequests()
	if edited == nil {
		return
	}
	byBackend, alike := s.guardsByBackend(edited)
	anyChecks := s
	anyChecks.compare = func(*routing.Request, *plan.Route, *plan.Route) bool { return true }
	for _, own := range edited {
		now := routeOf(own)
		try := func(guard *plan.Route) {
			if !s.reported[now.Key] && !sameKey(guard, now) && s.loss(guard, now) != "" && s.spend() {
				s.reported[now.Key] = s.opensByHost(guard, now)
			}
		}
		isCovered := func(rule *routing.Rule) bool {
			return s.guardsHosts(rule) && s.reachesOldBackend(routeOf(rule), now) && rule.Outline().Overlaps(own.Outline())
		}
		if len(own.Hosts) > 0 { // the finding names a guard of the route's own hosts, if there is one
			for _, guard := range s.near(s.RoutesBefore.Served, own, isCovered) {
				try(guard)
			}
		}
		wanted := onBackends(s.After, now)
		wanted.ID = "" // near would leave out a group that begins with the route's earlier version
		for _, first := range s.near(byBackend, wanted, isCovered) {
			if len(alike[first]) > guardsPerKind && !anyChecks.opensByHost(first, now) {
				continue
			}
			for _, guard := range alike[first] {
				try(guard)
			}
		}
	}
}

// mayGainRequests returns the rules of the routes that may forward further requests after the change: the edited routes, and
// the routes behind an edited one that has refused certain paths. It leaves out those with allowAnonymous.
func (s *sampler) mayGainRequests() (rules []*routing.Rule) {
	seen := map[string]bool{}
	for _, change := range s.edits() {
		routes := []*plan.Route{change.Now.GetRoute()}
		if old := change.Old.GetRoute(); old != nil && closes(old) && old.Spec.NamesPaths() {
			routes = append(routes, s.near(s.RoutesAfter.Served, ruleOf(old), ruleOf(old).Opens)...)
		}
		for _, r := range routes {
			if r != nil && !seen[r.Key] && selects(r) && r.Forwards() != nil && !isPublic(r) {
				seen[r.Key] = true
				rules = append(rules, ruleOf(r))
			}
		}
	}
	return rules
}

// guardsPerKind is how many guards are tried among those that differ only in their hosts. It is 2, because one of them may be the
// edited route itself.
const guardsPerKind = 2

// guardsHosts reports whether a rule from before the change is a private route, or is a guard for certain hosts and
// remains a guard.
func (s *sampler) guardsHosts(rule *routing.Rule) bool {
	guard := routeOf(rule)
	if !guard.Spec.OnDefaultListener() {
		return true
	}
	if len(guard.Spec.Hosts) == 0 || !guards(guard) {
		return false
	}
	kept := s.After.Results.Get(guard.Key).GetRoute()
	return kept != nil && guards(kept)
}

// guardsByBackend indexes the guards for which guardsHosts is true, and whose paths the edited rules may share. With it, one site
// isn't compared with all others. Guards that differ only in hosts and checks form a group. The trie has the first guard of each
// group, in the form that onBackends returns. alike maps that guard to the members of its group that have to be tried.
func (s *sampler) guardsByBackend(edited []*routing.Rule) (_ *routing.Trie, alike map[*plan.Route][]*plan.Route) {
	common := edited[0].Outline().Segments
	for _, rule := range edited {
		own, n := rule.Outline().Segments, 0
		for n < min(len(own), len(common)) && own[n] == common[n] && own[n].Kind != spec.CatchAll {
			n++
		}
		common = common[:n]
	}
	all := &routing.Rule{Value: edited[0].Value}
	all.Path.Segments = append(slices.Clip(common), spec.Segment{Kind: spec.CatchAll})
	all.Fold = slices.ContainsFunc(edited, func(r *routing.Rule) bool { return r.Fold || r.Regex != nil })

	type group struct{ paths, conditions, backends string }
	type member struct {
		group
		kind
		vacant bool
	}
	first, count := map[group]*plan.Route{}, map[member]int{}
	alike = map[*plan.Route][]*plan.Route{}
	trie := new(routing.Trie).Edit()
	for _, guard := range s.near(s.RoutesBefore.Served, all, s.guardsHosts) {
		own, k := guard.Spec, s.kindOf(guard)
		conditions := spec.Route{
			Methods: own.Methods, Headers: own.Headers, Query: own.Query, Clients: own.Clients, Listeners: own.Listeners,
			ActiveFrom: own.ActiveFrom, ActiveUntil: own.ActiveUntil,
		}
		g := group{k.paths, string(spec.Encode(&conditions)), strings.Join(s.Before.Deliveries(guard, plan.Direct).Reached(), " ")}
		if first[g] == nil && g.backends != "" {
			first[g] = guard
			trie.Insert(onBackends(s.Before, guard))
		}
		m := member{g, k, isVacant(guard)}
		count[m]++
		if count[m] <= guardsPerKind {
			alike[first[g]] = append(alike[first[g]], guard)
		}
	}
	return trie.Done(), alike
}

// onBackends returns the rule of a route, with the route's clusters and endpoints in place of its hosts. So sampler.near finds
// the routes that have both a backend and a path in common.
func onBackends(p *plan.Plan, r *plan.Route) *routing.Rule {
	rule := ruleOf(r)
	rule.Hosts = p.Deliveries(r, plan.Direct).Reached()
	return rule
}

// singlesOut reports whether guard's paths need protection from open, although open has only other hosts or listeners. Such a
// route counts as a deliberate second way in, except in two cases:
//
//   - guard protects only a part of its paths, such as /admin beside a catch-all;
//   - it publishes a part of a private route's named paths without a check of its own, such as /admin/export beside /admin.
func (s *sampler) singlesOut(guard, open *plan.Route) bool {
	if sentDepth(guard) >= sentDepth(open) {
		return sentDepth(guard) > sentDepth(open)
	}
	return publishes(guard, open) && guard.Spec.NamesPaths() && !s.checksOf(open).addsTo(s.checksOf(guard))
}

// opensByHost reports whether a request of guard newly reaches its backend through open, if the client sends it for a host and
// to a listener of open.
func (s moveSearch) opensByHost(guard, open *plan.Route) bool {
	ofGuard, ofOpen := trieOf(guard), trieOf(open)
	singlesOut := s.singlesOut(guard, open)
	for q := range s.requests(open, guard, samplePaths(ruleOf(open), ruleOf(guard))...) {
		path := string(q.Path)
		isSamePath := bytes.Equal(forwardedPath(action.NewTarget(guard.Spec), path), forwardedPath(action.NewTarget(open.Spec), path))
		guarded := *q
		if publishes(guard, open) {
			guarded.Listener = guard.Spec.Listeners[0]
		}
		if ofGuard.Match(&guarded).Rule == nil || (ofOpen.Match(&guarded).Rule == nil && !(singlesOut && isSamePath)) {
			continue
		}
		for _, host := range either(open.Spec.Hosts, nil) {
			q.Host = sampleHost(host)
			wasOpen := s.sharedBackend(servedBy(&s.RoutesBefore, q), guard)
			if !wasOpen && sameKey(checkedBy(&s.RoutesAfter, q), open) && s.compare(q, guard, open) {
				return true
			}
		}
	}
	return false
}
