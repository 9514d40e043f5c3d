package effects

import (
	"fmt"
	"slices"
	"strings"

	"grapevine/gateway/plan"
	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
)

// RestrictionBypassed is the code of a route that undercuts a stricter one.
const RestrictionBypassed = "restriction_bypassed"

// bypassSearch finds the routes that undercut a stricter one, their guard: they take its requests, or send the same paths to
// its backend. One of the two must have changed.
type bypassSearch struct {
	*sampler
	changed  map[string]*plan.Route
	reported map[[2]string]bool // by the keys of the open route and its guard; the first is "" for another case
}

func bypasses(c *Change) []effect {
	if !hasGuards(c.After) {
		return nil
	}
	s := &bypassSearch{newSampler(c), map[string]*plan.Route{}, map[[2]string]bool{}}
	for _, change := range c.changes {
		r := change.Now.GetRoute()
		if rule := ruleOf(r); rule != nil && s.work > 0 {
			s.changed[r.Key] = r
			s.searchOverlaps(r, rule)
		}
	}
	if s.work > 0 && len(s.changed) > 0 && c.After.Counts.Restricted+c.After.Counts.Guarding > 0 {
		s.searchBackends()
	}
	return s.found
}

func (s *bypassSearch) report(r, guard *plan.Route) {
	s.reported[[2]string{r.Key, guard.Key}] = true
	s.add(r, guard, fmt.Sprintf("bypasses the restrictions of route %q: it serves the same requests, or the same paths of the backend, to more clients", guard.ID), "")
}

// isSuspect reports whether a bypass of guard by r would be reported.
func (s *bypassSearch) isSuspect(r, guard *plan.Route) bool {
	isGenerated := r.Spec.ManagedBy != "" && guard.Spec.ManagedBy != "" // their resources can't say allowAnonymous
	return s.work > 0 && !s.reported[[2]string{r.Key, guard.Key}] && hasContent(r) && !isPublic(r) && !isGenerated
}

func (s *bypassSearch) searchOverlaps(r *plan.Route, rule *routing.Rule) {
	threatens := func(open, guard *routing.Rule) bool {
		return guards(routeOf(guard)) && (open.Opens(guard) || (closes(routeOf(guard)) && guard.Opens(open)))
	}
	for _, other := range s.near(s.TrieAfter, rule, func(other *routing.Rule) bool { return threatens(rule, other) || threatens(other, rule) }) {
		s.tryOverlap(r, other)
		s.tryOverlap(other, r)
	}
}

func (s *bypassSearch) tryOverlap(r, guard *plan.Route) {
	if !s.isSuspect(r, guard) || !s.undercuts(r, guard) {
		return
	}
	alone := new(routing.Trie).Edit()
	alone.Insert(ruleOf(guard))
	trie := alone.Done()
	paths := samplePaths(ruleOf(r), ruleOf(guard))
	if s.receives(r, guard, func(q *routing.Request) bool { return trie.Match(q).Rule != nil && !s.isCovered(q) }, paths...) {
		s.report(r, guard)
	} else if closes(guard) && r.Forwards() != nil && len(guard.Spec.Methods)+len(guard.Spec.Headers)+len(guard.Spec.Query)+len(guard.Spec.Clients) == 0 {
		s.tryPath(r, guard, paths[0]) // it has no backend, but hides a path of r's
	}
}

// tryPath looks for a request of r with a path that reaches what guard protects.
func (s *bypassSearch) tryPath(r, guard *plan.Route, path string) {
	// A route that lists other methods, such as public reads beside restricted writes, has other requests.
	sameMethod := func(q *routing.Request) bool {
		return r.Spec.Methods == nil || guard.Spec.Methods == nil || slices.Contains(guard.Spec.Methods, spec.Method(q.Method))
	}
	for q := range s.requests(r, r, path) {
		taker := checkedBy(s.After, s.TrieAfter, q)
		if taker == nil || !sameMethod(q) {
			continue
		}
		if sameKey(taker, r) && !s.isCovered(q) {
			s.report(r, guard)
			return
		}
		// Only the part that r doesn't name can have another case.
		named := min(len(literalStart(r.Spec.Path)), len(path))
		q.Path = []byte(path[:named] + strings.ToUpper(path[named:]))
		if guards(taker) && !s.reported[[2]string{"", taker.Key}] && sameKey(checkedBy(s.After, s.TrieAfter, q), r) && !s.isCovered(q) {
			s.reported[[2]string{"", taker.Key}] = true
			s.add(taker, taker, "another route forwards the same paths in capital letters without these restrictions, and many backends ignore case", "set caseInsensitive: true")
		}
	}
}

func literalStart(path spec.Path) string {
	start, _, _ := strings.Cut(string(path), "{")
	return strings.TrimSuffix(start, "/")
}
