package analysis

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"grapevine/gateway/auth/accessrule"
	"grapevine/gateway/plan"
	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
)

// RestrictionBypassed is the code of the finding that a route serves requests without the checks of a stricter route.
const RestrictionBypassed = "restriction_bypassed"

const bypassRemedy = "restrict it too, or close those paths with another route; if it is meant to be more open, set allowAnonymous"

// bypassSearch finds the routes that bypass a guard. The route or the guard must have changed. There are two ways to bypass one:
//
//   - The route takes some of the guard's requests, as an open /admin/export does beside a protected /admin/{**rest}.
//     searchOverlaps finds these.
//   - The route has other requests, but sends the same paths to the guard's backend, for example from another host.
//     searchBackends finds these.
type bypassSearch struct {
	*sampler
	changed  map[string]*plan.Route // the changed routes, by key
	reported map[bypass]bool
	compared map[comparison]bool
	// ofCluster has the parts of the results of comparedBackends.
	ofCluster map[*plan.Cluster][]string
	skipped   bool // it has skipped a route with allowAnonymous, so the strict search must run too
}

// bypass identifies a finding, so that it is reported once. It has the keys of an open route and of the guard. open is "" for the
// finding that the guard's paths can be reached in another letter case.
type bypass struct {
	open, guard string
	code        string // the code of a strict finding, or "" for a warning
}

// bypasses is the rule for RestrictionBypassed. It searches the routes without allowAnonymous first. The routes with it can cause
// only strict findings, so they get a second search, and can't use up the budget of the first.
func bypasses(c *Change) []effect {
	if !hasGuards(c.After) {
		return nil
	}
	plain := searchBypasses(c, false)
	if c.all || !plain.skipped {
		return plain.found
	}
	return append(plain.found, searchBypasses(c, true).found...)
}

// judges reports whether this search is responsible for r. The strict search has the routes with allowAnonymous, and the other
// search has the rest.
func (s *bypassSearch) judges(r *plan.Route) bool {
	s.skipped = s.skipped || isPublic(r)
	return isPublic(r) == s.strict
}

// searchBypasses runs one search. The results are in its field found.
func searchBypasses(c *Change, strict bool) *bypassSearch {
	s := &bypassSearch{sampler: newSampler(c), changed: map[string]*plan.Route{}, reported: map[bypass]bool{}, compared: map[comparison]bool{}}
	s.strict = strict
	for _, change := range c.edits() {
		if r := change.Now.GetRoute(); r != nil && selects(r) && s.work > 0 {
			s.changed[r.Key] = r
			s.searchOverlaps(r, ruleOf(r))
		}
	}
	if s.work > 0 && len(s.changed) > 0 && protectsBackends(c.After) {
		s.searchBackends()
	}
	return s
}

// weigh judges the request q, which r serves although guard's checks are meant for it. less reports whether that is a finding,
// and code is "" for a warning. In three cases someone has thought about the request, so the finding is only a strict one:
//
//   - A requirement covers the request. It is a finding only if the requirement demands less than guard.
//   - guard belongs to a stopped service.
//   - r has allowAnonymous.
//
// The first two are not reported by Lint, for which s.all is set.
func (s *bypassSearch) weigh(q *routing.Request, r, guard *plan.Route) (code string, less bool) {
	if s.Requirements != nil {
		if own := s.demandsOn(s.after(), r, q); own.required {
			wanted := s.after().ownDemands(guard)
			if len(guard.Spec.Clients) > 0 && !selectsAll(guard.Spec.Clients, r.Spec.Clients) {
				wanted.Set = wanted.With(&spec.Requirement{IPAllowList: guard.Spec.Clients})
			}
			return demandsReduced, !s.all && own.loses(wanted, accessrule.ReviewOfBypasses)
		}
	}
	if isVacant(guard) {
		return demandsReduced, !s.all
	}
	if isPublic(r) {
		return demandsReduced, true
	}
	return "", true
}

// report records a finding if the request q, which r serves, bypasses guard. It returns true if the finding is a warning. The two
// routes then need no further samples.
func (s *bypassSearch) report(q *routing.Request, r, guard *plan.Route) bool {
	code, less := s.weigh(q, r, guard)
	if pair := (bypass{r.Key, guard.Key, code}); less && !s.reported[pair] {
		s.reported[pair] = true
		problem := fmt.Sprintf("bypasses the restrictions of route %q: it serves %s to clients that are refused there", guard.ID, placeOf(q))
		e := keyEffect(r.Key, problem, guard.Key).as(code)
		e.guard = guard.Key
		e.remedy = s.remedyForService(r, guard)
		s.record(e)
	}
	return less && code == ""
}

// remedyForService returns special advice for two cases, and "" for all others. A service announces paths that guard hides with a
// 404, which doesn't hold for services. Or an operator has stored a route with a service's id, which no longer inherits guard's
// checks.
func (s *bypassSearch) remedyForService(r, guard *plan.Route) string {
	isStoredCopy := r.Layer == plan.LayerOperator && announcedRoute(s.After.Results.Get(r.Key)) != nil
	onlyHides := closes(guard) && !guard.Restricted
	switch {
	case r.InheritsAccess() && onlyHides && ruleOf(r).Opens(ruleOf(guard)):
		return "to keep the paths closed, give that route the status 403, which also holds for services"
	case isStoredCopy && !r.InheritsAccess() && guardsService(guard, ruleOf(r)):
		return "set inheritAccess=true, " + bypassRemedy
	}
	return ""
}

// isSuspect reports whether a bypass of guard by r would be worth a finding. It isn't if r serves no content, or is a deliberate
// exception, such as /admin/login with allowAnonymous below a protected /admin. depth returns the number of literal segments in a
// route's path, either as clients send it or as the backend receives it.
func (s *bypassSearch) isSuspect(r, guard *plan.Route, depth func(*plan.Route) int) bool {
	isGenerated := r.Spec.ManagedBy != "" && guard.Spec.ManagedBy != "" // Kubernetes resources have no allowAnonymous
	isExcused := isPublic(r) && isNarrower(r, guard, depth)
	return s.work > 0 && hasContent(r) && !isExcused && !isGenerated && s.judges(r)
}

// publicAddress matches the address of a listener on all interfaces, and importedListener the name that an import gives a port.
var (
	publicAddress    = regexp.MustCompile(`^https?://(0\.0\.0\.0|\[::\])?:`)
	importedListener = regexp.MustCompile(`^https?-[0-9]+$`)
)

// isSecondPort reports whether guard only repeats an open route on a further public port, and so protects nothing. An import of
// an nginx server that listens on 443 and 8443 gives such routes. public has the routes with the same backend on the default
// listeners.
//
// If guard existed before, and the open route is new, the result is false: until now, those paths were served only on guard's
// port.
func (s *bypassSearch) isSecondPort(guard *plan.Route, public []*plan.Route) bool {
	if !s.checksOf(guard).Private() || len(guard.Spec.Clients) > 0 || s.rechecked != nil {
		return false
	}
	for _, name := range guard.Spec.Listeners {
		l := s.After.Settings.Listeners[name]
		isPublic := publicAddress.MatchString(string(l.Address)) || (l.Address == "" && importedListener.MatchString(string(name)))
		if !isPublic || (l.Spec != nil && l.Spec.ClientCertificates != nil) {
			return false
		}
	}
	isNew := s.all || s.earlierRoute(guard.Key) == nil
	return slices.ContainsFunc(public, func(r *plan.Route) bool {
		if !slices.Equal(r.Spec.Hosts, guard.Spec.Hosts) || (!isNew && s.changed[r.Key] != nil) {
			return false
		}
		own, other := s.kindOf(r), s.kindOf(guard)
		isOpen := len(r.Spec.Clients) == 0 && !noChecks.loses(own.checks, accessrule.ReviewOfRoutes) && !noChecks.loses(other.checks, accessrule.ReviewOfRoutes)
		return isOpen && own.paths == other.paths && own.methods == other.methods
	})
}

// searchOverlaps compares the changed route r with each route that may match the same requests. Either of the two may be the
// guard. a.Opens(b) means that the rule a may take requests from the rule b.
func (s *bypassSearch) searchOverlaps(r *plan.Route, rule *routing.Rule) {
	threatens := func(open, guard *routing.Rule) bool {
		return guards(routeOf(guard)) && (open.Opens(guard) || (closes(routeOf(guard)) && guard.Opens(open)))
	}
	for _, other := range s.near(s.RoutesAfter.Served, rule, func(other *routing.Rule) bool { return threatens(rule, other) || threatens(other, rule) }) {
		s.tryOverlap(r, other)
		s.tryOverlap(other, r)
	}
}

// tryOverlap looks for a request that guard matches, but that r receives. If guard only refuses its paths, with a fixed 403 for
// example, it also looks for a request that r forwards as such a path, in another letter case or after a rewrite.
func (s *bypassSearch) tryOverlap(r, guard *plan.Route) {
	if s.reported[bypass{open: r.Key, guard: guard.Key}] || !s.undercuts(r, guard) || !s.isSuspect(r, guard, sentDepth) {
		return
	}
	trie := trieOf(guard)
	paths := samplePaths(ruleOf(r), ruleOf(guard))
	if s.receives(r, guard, func(q *routing.Request) bool { return trie.Match(q).Rule != nil && s.report(q, r, guard) }, paths...) {
		return
	}
	if closes(guard) && r.Forwards() != nil && len(guard.Spec.Methods)+len(guard.Spec.Headers)+len(guard.Spec.Query)+len(guard.Spec.Clients) == 0 {
		s.tryPath(r, guard, paths[0])
		for _, other := range rewrittenInto(r, guard, paths[0]) {
			s.tryPath(r, guard, other)
		}
	}
}

// tryPath reports a bypass if r receives a request for path, which at the backend is a path that guard protects. If another guard
// receives the request, it tries the path in another letter case.
func (s *bypassSearch) tryPath(r, guard *plan.Route, path string) {
	// A route that lists other methods, such as public reads beside restricted writes, has other requests.
	sameMethod := func(q *routing.Request) bool {
		return r.Spec.Methods == nil || guard.Spec.Methods == nil || slices.Contains(guard.Spec.Methods, spec.Method(q.Method))
	}
	for q := range s.requests(r, r, path) {
		taker := checkedBy(&s.RoutesAfter, q)
		if taker == nil || !sameMethod(q) {
			continue
		}
		if sameKey(taker, r) && s.report(q, r, guard) {
			return
		}
		// The literal beginning of r's path keeps its case, or r would no longer match.
		named := min(len(literalStart(r.Spec.Path)), len(path))
		q.Path = []byte(path[:named] + inOtherCase(path[named:]))
		if !guards(taker) || sameKey(taker, r) || !sameKey(checkedBy(&s.RoutesAfter, q), r) {
			continue
		}
		code, less := s.weigh(q, r, taker)
		if pair := (bypass{"", taker.Key, code}); less && !s.reported[pair] {
			s.reported[pair] = true
			e := keyEffect(taker.Key, "another route forwards the same paths in another case without these restrictions, and many backends ignore case")
			e.remedy = "set caseInsensitive: true"
			s.record(e.as(code))
		}
	}
}

// inOtherCase returns path in lower case, or in upper case if it has no capitals. Lower case is preferred, because it evades a
// guard for /Admin. A guard for /admin also gets the requests for /ADMIN.
func inOtherCase(path string) string {
	if lower := string(routing.AppendLowerCase(nil, []byte(path))); lower != path {
		return lower
	}
	return strings.ToUpper(path)
}

// literalStart returns the part of a path template before its first parameter, such as /shop for /shop/{id}.
func literalStart(path spec.Path) string {
	start, _, _ := strings.Cut(string(path), "{")
	return strings.TrimSuffix(start, "/")
}
