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

// bypassSearch finds the routes that bypass a stricter route. The route or the stricter route must have changed. There are two ways to bypass one:
//
//   - The route takes some of the stricter route's requests, as an open /admin/export does beside a protected /admin/{**rest}.
//     searchOverlaps finds these.
//   - The route has other requests, but sends the same paths to the stricter route's backend, for example from another host.
//     searchBackends finds these.
type bypassSearch struct {
	*sampler
	changed  map[string]*plan.Route // the changed routes, by key
	reported map[bypass]bool
	// ofCluster has the parts of the results of comparedBackends.
	ofCluster map[*plan.Cluster][]string
	skipped   bool // it has skipped a route with allowAnonymous, so the strict search must run too
}

// bypass identifies a finding, so that it is reported once. It has the keys of an open route and of the stricter route. open is "" for the
// finding that the stricter route's paths can be reached in another letter case.
type bypass struct {
	open, stricter string
	code           string // the code of a strict finding, or "" for a warning
}

// bypasses is the rule for RestrictionBypassed. It searches the routes without allowAnonymous first. The routes with it can cause
// only strict findings, so they get a second search, and can't use up the budget of the first.
func bypasses(c *Change) []effect {
	if !hasRestrictions(c.After) {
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
	s := &bypassSearch{sampler: newSampler(c), changed: map[string]*plan.Route{}, reported: map[bypass]bool{}}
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

// weigh judges the request q, which r serves although the stricter route's checks are meant for it. less reports whether that is a finding,
// and code is "" for a warning. In three cases someone has thought about the request, so the finding is only a strict one:
//
//   - A requirement covers the request. It is a finding only if the requirement demands less than the stricter route.
//   - The stricter route belongs to a stopped service.
//   - r has allowAnonymous.
//
// The first two are not reported by Lint, for which s.all is set.
func (s *bypassSearch) weigh(q *routing.Request, r, stricter *plan.Route) (code string, less bool) {
	if s.Requirements != nil {
		if own := s.demandsOn(s.after(), r, q); own.required {
			wanted := s.after().ownDemands(stricter)
			if len(stricter.Spec.Clients) > 0 && !selectsAll(stricter.Spec.Clients, r.Spec.Clients) {
				wanted.Set = wanted.With(&spec.Requirement{IPAllowList: stricter.Spec.Clients})
			}
			return demandsReduced, !s.all && own.loses(wanted, accessrule.ReviewOfBypasses)
		}
	}
	if isVacant(stricter) {
		return demandsReduced, !s.all
	}
	if isPublic(r) {
		return demandsReduced, true
	}
	return "", true
}

// report records a finding if the request q, which r serves, bypasses the stricter route. It returns true if the finding is a warning. The two
// routes then need no further samples.
func (s *bypassSearch) report(q *routing.Request, r, stricter *plan.Route) bool {
	code, less := s.weigh(q, r, stricter)
	if pair := (bypass{r.Key, stricter.Key, code}); less && !s.reported[pair] {
		s.reported[pair] = true
		problem := fmt.Sprintf("bypasses the restrictions of route %q: it serves %s to clients that are refused there", stricter.ID, placeOf(q))
		e := keyEffect(r.Key, problem, stricter.Key).as(code)
		e.stricter = stricter.Key
		e.remedy = s.remedyForService(r, stricter)
		s.record(e)
	}
	return less && code == ""
}

// remedyForService returns special advice for two cases, and "" for all others. A service announces paths that the stricter route hides with a
// 404, which doesn't hold for services. Or an operator has stored a route with a service's id, which no longer inherits the stricter route's
// checks.
func (s *bypassSearch) remedyForService(r, stricter *plan.Route) string {
	isStoredCopy := r.Layer == plan.LayerOperator && announcedRoute(s.After.Results.Get(r.Key)) != nil
	onlyHides := closes(stricter) && !stricter.Restricted
	switch {
	case r.InheritsAccess() && onlyHides && ruleOf(r).Opens(ruleOf(stricter)):
		return "to keep the paths closed, give that route the status 403, which also holds for services"
	case isStoredCopy && !r.InheritsAccess() && mayRestrictService(stricter, ruleOf(r)):
		return "set inheritAccess=true, " + bypassRemedy
	}
	return ""
}

// isSuspect reports whether a bypass of the stricter route by r would be worth a finding. It isn't if r serves no content, or is a deliberate
// exception, such as /admin/login with allowAnonymous below a protected /admin. depth returns the number of literal segments in a
// route's path, either as clients send it or as the backend receives it.
func (s *bypassSearch) isSuspect(r, stricter *plan.Route, depth func(*plan.Route) int) bool {
	isGenerated := r.Spec.ManagedBy != "" && stricter.Spec.ManagedBy != "" // Kubernetes resources have no allowAnonymous
	isExcused := isPublic(r) && isNarrower(r, stricter, depth)
	return s.work > 0 && hasContent(r) && !isExcused && !isGenerated && s.judges(r)
}

// publicAddress matches the address of a listener on all interfaces, and importedListener the name that an import gives a port.
var (
	publicAddress    = regexp.MustCompile(`^https?://(0\.0\.0\.0|\[::\])?:`)
	importedListener = regexp.MustCompile(`^https?-[0-9]+$`)
)

// isSecondPort reports whether the stricter route only repeats an open route on a further public port, and so protects nothing. An import of
// an nginx server that listens on 443 and 8443 gives such routes. others has the routes with the same backend.
//
// If the stricter route existed before, and the open route is new, the result is false: until now, those paths were served only on the stricter route's
// port.
func (s *bypassSearch) isSecondPort(stricter *plan.Route, others []*plan.Route) bool {
	if !s.checksOf(stricter).Private() || len(stricter.Spec.Clients) > 0 || s.rechecked != nil {
		return false
	}
	for _, name := range stricter.Spec.Listeners {
		l := s.After.Settings.Listeners[name]
		isPublic := publicAddress.MatchString(string(l.Address)) || (l.Address == "" && importedListener.MatchString(string(name)))
		if !isPublic || (l.Spec != nil && l.Spec.ClientCertificates != nil) {
			return false
		}
	}
	isNew := s.all || s.earlierRoute(stricter.Key) == nil
	return slices.ContainsFunc(others, func(r *plan.Route) bool {
		if !slices.Equal(r.Spec.Hosts, stricter.Spec.Hosts) || !r.Spec.OnDefaultListener() || (!isNew && s.changed[r.Key] != nil) {
			return false
		}
		own, other := s.kindOf(r), s.kindOf(stricter)
		isOpen := len(r.Spec.Clients) == 0 && !noChecks.loses(own.checks, accessrule.ReviewOfRoutes) && !noChecks.loses(other.checks, accessrule.ReviewOfRoutes)
		return isOpen && own.paths == other.paths && own.methods == other.methods && s.shareBackend(s.After, r, stricter)
	})
}

// searchOverlaps compares the changed route r with each route that may match the same requests. Either of the two may be the
// stricter one. a.Opens(b) means that the rule a may take requests from the rule b.
func (s *bypassSearch) searchOverlaps(r *plan.Route, rule *routing.Rule) {
	threatens := func(open, stricter *routing.Rule) bool {
		return restricts(routeOf(stricter)) && (open.Opens(stricter) || (closes(routeOf(stricter)) && stricter.Opens(open)))
	}
	for _, other := range s.near(s.RoutesAfter.Served, rule, func(other *routing.Rule) bool { return threatens(rule, other) || threatens(other, rule) }) {
		s.tryOverlap(r, other)
		s.tryOverlap(other, r)
	}
}

// tryOverlap looks for a request that the stricter route matches, but that r receives. If the stricter route only refuses its paths, with a fixed 403 for
// example, it also looks for a request that r forwards as such a path, in another letter case or after a rewrite.
func (s *bypassSearch) tryOverlap(r, stricter *plan.Route) {
	if s.reported[bypass{open: r.Key, stricter: stricter.Key}] || !s.undercuts(r, stricter) || !s.isSuspect(r, stricter, sentDepth) {
		return
	}
	trie := trieOf(stricter)
	paths := samplePaths(ruleOf(r), ruleOf(stricter))
	if s.receives(r, stricter, func(q *routing.Request) bool { return trie.Match(q).Rule != nil && s.report(q, r, stricter) }, paths...) {
		return
	}
	if closes(stricter) && r.Forwards() != nil && len(stricter.Spec.Methods)+len(stricter.Spec.Headers)+len(stricter.Spec.Query)+len(stricter.Spec.Clients) == 0 {
		s.tryPath(r, stricter, paths[0])
		for _, other := range rewrittenInto(r, stricter, paths[0]) {
			s.tryPath(r, stricter, other)
		}
	}
}

// tryPath reports a bypass if r receives a request for path, which at the backend is a path that the stricter route protects. If another stricter route
// receives the request, it tries the path in another letter case.
func (s *bypassSearch) tryPath(r, stricter *plan.Route, path string) {
	// A route that lists other methods, such as public reads beside restricted writes, has other requests.
	sameMethod := func(q *routing.Request) bool {
		return r.Spec.Methods == nil || stricter.Spec.Methods == nil || slices.Contains(stricter.Spec.Methods, spec.Method(q.Method))
	}
	for q := range s.requests(r, r, path) {
		taker := checkedBy(&s.RoutesAfter, q)
		if taker == nil || !sameMethod(q) {
			continue
		}
		if sameKey(taker, r) && s.report(q, r, stricter) {
			return
		}
		// The literal beginning of r's path keeps its case, or r would no longer match.
		named := min(len(literalStart(r.Spec.Path)), len(path))
		q.Path = []byte(path[:named] + inOtherCase(path[named:]))
		if !restricts(taker) || sameKey(taker, r) || !sameKey(checkedBy(&s.RoutesAfter, q), r) {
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
// stricter route for /Admin. A stricter route for /admin also gets the requests for /ADMIN.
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
