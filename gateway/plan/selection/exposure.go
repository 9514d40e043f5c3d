package selection

import (
	"bytes"
	"slices"
	"strings"
	"sync/atomic"

	"grapevine/gateway/plan"
	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
	"grapevine/gateway/steps/action"
	"grapevine/internal/base/httpsyntax"
	"grapevine/internal/base/xslices"
)

// exposure says which guards the requests of a route can meet. It is found at the route's first request, and holds until the
// Protections change. So a route that can meet no guard pays one comparison for each request.
type exposure struct {
	version *exposure // Protections.unexposed of the index from which it was made
	access
	groups []string // the sorted ids of the groups at its backends

	meetsGuards bool          // its requests have to search asSent and the tries of the targets
	readsPath   bool          // one of these searches is for the path that the client sends
	changesAny  bool          // one is for another path
	asSent      *routing.Trie // nil or Protections.sent
	targets     []target

	withholds bool // see Table.Withheld
}

// target is where a route sends its requests: its backends, or its files.
type target struct {
	route       *plan.Route // the route, or the result of its method Files
	groups      []string
	tries       []*routing.Trie
	depth       int // of the route's path, as the target receives it
	changesPath bool
	isFiles     bool

	// The target receives prefix, followed by the path without its first segments. rewrite replaces both.
	prefix  []byte
	removed int
	rewrite *action.Target
	sent    int // the depth of the route's path, as clients send it
}

// Memo keeps the exposure of a route from one table to the next. The zero value is ready for concurrent use.
type Memo struct{ exposure atomic.Pointer[exposure] }

// exposureOf returns the exposure of the route of a served rule.
func (t *Table) exposureOf(rule *routing.Rule) *exposure {
	memo := rule.Value.(Entry).Memo()
	e := memo.exposure.Load()
	if e == nil || e.version != t.Protections.unexposed {
		e = t.cachedExposure(RouteOf(rule))
		memo.exposure.Store(e)
	}
	return e
}

// cachedExposure returns the exposure of a route. The Memo alone is not enough, because a review alternates between two tables.
func (t *Table) cachedExposure(r *plan.Route) *exposure {
	known, ok := t.Cache.exposures.Load(r)
	if !ok {
		known, _ = t.Cache.exposures.LoadOrStore(r, t.newExposure(r))
	}
	return known.(*exposure)
}

// describe returns an exposure without the results of searches. p is the plan of r.
func (t *Table) describe(p *plan.Plan, r *plan.Route) *exposure {
	e := &exposure{version: t.Protections.unexposed, access: accessOf(r), groups: t.groupsOf(p, r)}
	if len(e.groups) > 0 {
		e.targets = append(e.targets, newTarget(r, e.groups, e.sent))
	}
	if files := r.Files(); files != nil && files.ChangesPath() && t.Protections.groups.Get(filesGroup) != nil {
		to := newTarget(files, []string{filesGroup}, e.sent)
		to.isFiles = true
		e.targets = append(e.targets, to)
	}
	return e
}

func newTarget(r *plan.Route, groups []string, sent int) target {
	s := r.Spec
	to := target{route: r, groups: groups, depth: forwardedDepth(r, sent), changesPath: r.ChangesPath(), sent: sent}
	to.removed = len(s.PathRemovePrefix.Template().Segments)
	if prefix, err := routing.Canonical([]byte(s.PathPrefix)); err == nil {
		to.prefix = routing.AppendLowerCase(nil, bytes.TrimSuffix(prefix.Canonical, []byte("/")))
	}
	if s.Rewrite != nil {
		to.rewrite = action.NewTarget(&spec.Route{Rewrite: s.Rewrite, CaseInsensitive: s.CaseInsensitive, PathPolicy: s.PathPolicy})
	}
	return to
}

func (t *Table) newExposure(r *plan.Route) *exposure {
	if !r.HasContent() {
		return t.Protections.unexposed
	}
	e := t.describe(t.Plan, r)
	own := r.TrustedHeaders()
	e.withholds = slices.ContainsFunc(t.trustedAround(e), func(header string) bool { return !slices.Contains(own, header) })
	t.findTries(e)
	if !e.meetsGuards && !e.withholds && len(e.groups) == 0 {
		return t.Protections.unexposed
	}
	return e
}

// Search describes some routes that may decide about the access to another one. They are the rules of Trie that overlap Rule, and
// for which Counts returns true.
type Search struct {
	Trie *routing.Trie
	Rule *routing.Rule
	t    *Table
	e    *exposure
	to   *target // nil for the paths that clients send
}

// Counts reports whether a rule of the trie belongs to such a route.
func (s Search) Counts(rule *routing.Rule) bool {
	p := protectionOf(rule)
	if s.to == nil {
		return s.e.countsAsSent(p) && (p.public || !s.e.settles(p, p.sent-s.e.sent)) && s.t.mayBind(p, s.e)
	}
	isDepthKnown := s.to.rewrite == nil
	return s.e.countsAt(s.to, p) && (p.public || !isDepthKnown || !s.e.settles(p, p.forwarded-s.to.depth))
}

// Around returns the searches for the routes that may protect paths of r, or make them public. p is the plan of r.
func (t *Table) Around(p *plan.Plan, r *plan.Route) []Search {
	if t.Protections == nil || t.Protections.routes.Len() == 0 {
		return nil
	}
	return t.searches(t.describe(p, r))
}

func (t *Table) searches(e *exposure) []Search {
	searches := []Search{{t.Protections.sent, e.route.FoldedRule(false), t, e, nil}}
	for i := range e.targets {
		to := &e.targets[i]
		rule := to.route.FoldedRule(true)
		for _, id := range to.groups {
			searches = append(searches, Search{t.Protections.groups.Get(id).rules, rule, t, e, to})
		}
	}
	return searches
}

// findTries sets the tries that the route's requests have to search, if any guard may bind it.
func (t *Table) findTries(e *exposure) {
	for _, search := range t.searches(e) {
		found := false
		search.Trie.VisitNear(search.Rule, func(rule *routing.Rule) (stop bool) {
			if search.Counts(rule) {
				found = true
				e.meetsGuards = e.meetsGuards || protectionOf(rule).guards
			}
			return found && e.meetsGuards
		})
		if found && search.to == nil {
			e.asSent = search.Trie
		} else if found {
			search.to.tries = append(search.to.tries, search.Trie)
		}
	}
	e.targets = slices.DeleteFunc(e.targets, func(to target) bool { return to.tries == nil })
	e.changesAny = slices.ContainsFunc(e.targets, func(to target) bool { return to.changesPath })
	e.readsPath = e.asSent != nil || slices.ContainsFunc(e.targets, func(to target) bool { return !to.changesPath })
}

// counts is false for the route itself, and for a route to which it is an exception wherever their paths are.
func (e *exposure) counts(p *protection) bool {
	comesFirst := e.states && !e.inherits && e.rule.Order < p.rule.Order
	isItself := p.route == e.route || (p.announced && p.route.Key == e.route.Key) // a service may have several routes
	return !comesFirst && !isItself && !(p.byDefault() && e.route.NeedsToken())
}

// countsAt is like counts for a route at the same target. Of files, only those in a directory below the route's own are protected.
func (e *exposure) countsAt(to *target, p *protection) bool {
	return e.counts(p) && (!to.isFiles || p.forwarded > to.depth)
}

// countsAsSent is like counts for a route that has the same path as clients send it. The serving route must be inside it, or have
// its backend, and a refusal counts for all. It leaves out the routes that the search at the backend finds with the same path.
func (e *exposure) countsAsSent(p *protection) bool {
	if e.hasGroup(p.group) {
		return (p.onHosts == nil || p.changesPath || e.changesPath) && e.counts(p)
	}
	return (e.isInside(p) || p.refuses) && e.counts(p)
}

// settles reports whether the route's own fields leave nothing of p to apply, on any host. narrower is how much deeper the path of p is.
func (e *exposure) settles(p *protection, narrower int) bool {
	hosts := e.rule.Hosts
	namesHosts := len(hosts) > 0 && !slices.ContainsFunc(hosts, func(host string) bool { return strings.HasPrefix(host, "*") })
	isAsExact := namesHosts || len(p.rule.Hosts) == 0 || slices.Equal(hosts, p.rule.Hosts)
	return e.states && !e.inherits && narrower <= 0 && isAsExact && (e.public || p.demands&^e.kinds == 0)
}

// isInside reports whether the route's path is at least as deep as that of p. Their backends don't matter then. A service chooses its
// own path, so it is inside every configured route whose requests it gets, and encloses no route that an operator has put there.
func (e *exposure) isInside(p *protection) bool {
	if p.announced {
		return p.sent <= e.sent && e.inherits
	}
	return p.sent <= e.sent || e.announced
}

// isLiftedBy reports whether the public route p is an exception for this one: it sends the same requests to the same backend, or this
// one is a service.
func (e *exposure) isLiftedBy(p *protection, shares bool) bool {
	return e.announced || (shares && (e.isInside(p) || !(p.changesPath || e.changesPath)))
}

// mayLeave reports whether p, which has another backend, may leave the route's requests alone because they are those of a site.
func (e *exposure) mayLeave(p *protection) bool {
	return len(p.rule.Hosts) == 0 && len(e.rule.Hosts) > 0 && !p.refuses
}

// maxSiteRoutes is how many routes mayBind compares. Beyond that, each request decides.
const maxSiteRoutes = 64

// mayBind returns false if Table.isOtherSite would return true for p and all requests of a route.
func (t *Table) mayBind(p *protection, e *exposure) (may bool) {
	if e.announced || e.hasGroup(p.group) || !e.mayLeave(p) {
		return true
	}
	compared := 0
	t.Served.VisitNear(e.rule, func(rule *routing.Rule) (stop bool) {
		if isOfSite(rule) && p.group != "" {
			compared++
			may = compared > maxSiteRoutes || slices.Contains(t.groupsOf(t.Plan, RouteOf(rule)), p.group)
		}
		return may
	})
	return may
}

func (e *exposure) hasGroup(id string) bool {
	_, has := slices.BinarySearch(e.groups, id)
	return has
}

// appendForwarded appends the path that the target receives, in lower case, and returns the depth of the route's path there.
func (to *target) appendForwarded(dst, path []byte) (_ []byte, depth int) {
	if to.rewrite == nil {
		kept := httpsyntax.CutSegments(path, to.removed)
		if len(to.prefix)+len(kept) == 0 {
			return append(dst, '/'), to.depth
		}
		return routing.AppendLowerCase(append(dst, to.prefix...), kept), to.depth
	}
	rewritten, err := to.rewrite.Apply(path, nil)
	canonical, pathErr := routing.Canonical(rewritten)
	if err != nil || pathErr != nil { // the route refuses the request
		return routing.AppendLowerCase(dst, path), 0
	}
	chosen := countSegments(path) - to.sent // by the client
	return routing.AppendLowerCase(dst, canonical.Canonical), max(countSegments(canonical.Canonical)-chosen, 0)
}

func countSegments(path []byte) int {
	return bytes.Count(bytes.TrimSuffix(path, []byte("/")), []byte("/"))
}

// trustedAround returns the headers that forwardAuth may set on requests for the backends of a route: that of the routes which have
// these backends too, and of those around it. Only trusted clients reach a private route, so it may pass such headers on.
func (t *Table) trustedAround(e *exposure) (headers []string) {
	if e.private {
		return nil
	}
	for _, id := range e.groups {
		for header := range t.Protections.groups.Get(id).headers.Under("") {
			headers = append(headers, header)
		}
	}
	t.Protections.logins.VisitNear(e.route.FoldedRule(false), func(rule *routing.Rule) (stop bool) {
		if p := protectionOf(rule); e.isInside(p) && t.mayBind(p, e) {
			headers = append(headers, p.route.TrustedHeaders()...)
		}
		return false
	})
	return headers
}

// Withheld returns the headers that a client must not send with the requests of a decision. The backend trusts them, because
// forwardAuth sets them on other requests.
func (t *Table) Withheld(d Decision) []string {
	headers := append(t.trustedAround(t.describe(t.Plan, d.Route)), d.Route.TrustedHeaders()...)
	set := t.Effective(d).TrustedHeaders()
	return xslices.Distinct(slices.DeleteFunc(headers, func(header string) bool { return slices.Contains(set, header) }))
}

// MeetsGuards reports whether another route may protect some paths of r, a route of the table.
func (t *Table) MeetsGuards(r *plan.Route) bool {
	return t.Protections.Any() && t.cachedExposure(r).meetsGuards
}
