package selection

import (
	"bytes"
	"slices"
	"sync/atomic"

	"grapevine/gateway/plan"
	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
	"grapevine/gateway/steps/action"
	"grapevine/internal/base/httpsyntax"
	"grapevine/internal/base/xslices"
)

// Hosts says on which hosts of a route the guards of other hosts count.
type Hosts uint8

const (
	// OwnHosts means that they don't count.
	OwnHosts Hosts = iota
	// UnnamedHosts are the hosts that no operator has named: all for a route without hosts, and those that a service announces.
	// Requests are served like that.
	UnnamedHosts
	// AllHosts includes the hosts about which an operator has to decide.
	AllHosts
)

// exposure says which guards the requests of a route can meet. It is found at the route's first request, and holds until the
// Protections change. So a route that can meet no guard pays one comparison for each request.
type exposure struct {
	version *exposure // Protections.unexposed of the index from which it was made
	access
	hosts  Hosts
	groups []string // the sorted ids of the groups at its backends

	// These are the tries that its requests have to search. asSent is nil or Protections.sent.
	asSent           *routing.Trie
	onHosts, anyHost []*routing.Trie
	// around maps a rule of anyHost to a guard of that shape which is not deeper than the route, and has one of the route's hosts.
	around map[*routing.Rule]*protection

	withheld []string // see Table.Withheld

	// The backend receives prefix, followed by the path without its first segments. rewrite replaces both.
	prefix  []byte
	removed int
	rewrite *action.Target
}

// Memo keeps the exposure of a route from one table to the next. The zero value is ready for concurrent use.
type Memo struct{ exposure atomic.Pointer[exposure] }

// exposureOf returns the exposure of the route of a served rule.
func (t *Table) exposureOf(rule *routing.Rule) *exposure {
	memo := rule.Value.(Entry).Memo()
	e := memo.exposure.Load()
	if e == nil || e.version != t.Protections.unexposed {
		e = t.cachedExposure(RouteOf(rule), UnnamedHosts)
		memo.exposure.Store(e)
	}
	return e
}

// exposureKey identifies an exposure in the Cache.
type exposureKey struct {
	route *plan.Route
	hosts Hosts
}

// cachedExposure returns the exposure of a route.
func (t *Table) cachedExposure(r *plan.Route, hosts Hosts) *exposure {
	key := exposureKey{r, hosts}
	known, ok := t.Cache.exposures.Load(key)
	if !ok {
		known, _ = t.Cache.exposures.LoadOrStore(key, t.newExposure(r, hosts))
	}
	return known.(*exposure)
}

// describe returns an exposure without the results of searches. p is the plan of r.
func (t *Table) describe(p *plan.Plan, r *plan.Route, hosts Hosts) *exposure {
	e := &exposure{version: t.Protections.unexposed, access: accessOf(r), hosts: hosts, groups: t.groupsAt(p.Deliveries(r, plan.Direct).Reached())}
	e.states = e.states && !r.Spec.InheritAccess
	return e
}

func (t *Table) newExposure(r *plan.Route, hosts Hosts) *exposure {
	x := t.Protections
	if !r.HasContent() {
		return x.unexposed
	}
	e := t.describe(t.Plan, r, hosts)
	e.findWithheld(x)
	if e.meetsOtherHosts() {
		e.findGuardsOfOtherHosts(x)
	}
	e.findRivals(x)
	if !e.meetsGuards() && len(e.withheld) == 0 {
		return x.unexposed
	}
	s := r.Spec
	e.removed = len(s.PathRemovePrefix.Template().Segments)
	if prefix, err := routing.Canonical([]byte(s.PathPrefix)); err == nil {
		e.prefix = routing.AppendLowerCase(nil, bytes.TrimSuffix(prefix.Canonical, []byte("/")))
	}
	if s.Rewrite != nil {
		e.rewrite = action.NewTarget(&spec.Route{Rewrite: s.Rewrite, CaseInsensitive: s.CaseInsensitive, PathPolicy: s.PathPolicy})
	}
	return e
}

func (e *exposure) meetsGuards() bool { return e.asSent != nil || e.onHosts != nil || e.anyHost != nil }

// findWithheld sets e.withheld. Only trusted clients reach a private route, so it may pass such headers on.
func (e *exposure) findWithheld(x *Protections) {
	if e.private {
		return
	}
	own := e.route.TrustedHeaders()
	for _, id := range e.groups {
		for header := range x.groups.Get(id).headers.Under("") {
			if !slices.Contains(own, header) {
				e.withheld = append(e.withheld, header)
			}
		}
	}
}

// meetsOtherHosts reports whether the guards of other hosts may close the route's requests. They keep only strangers out.
func (e *exposure) meetsOtherHosts() bool {
	r := e.route
	if e.hosts == OwnHosts || e.checks || e.private || r.NeedsToken() {
		return false
	}
	return len(r.Spec.Hosts) == 0 || r.Layer == plan.LayerAnnounced || (e.hosts == AllHosts && !r.StatesAccess())
}

// Search describes some routes that may decide about the access to another one. They are the rules of Trie that overlap Rule, and
// for which Counts returns true.
type Search struct {
	Trie   *routing.Trie
	Rule   *routing.Rule
	Counts func(*routing.Rule) bool
}

// Around returns the searches for the routes that may protect paths of r, or make them public. p is the plan of r.
func (t *Table) Around(p *plan.Plan, r *plan.Route, hosts Hosts) []Search {
	x := t.Protections
	if x == nil || x.routes.Len() == 0 {
		return nil
	}
	e := t.describe(p, r, hosts)
	searches := e.searchesOnOwnHosts(x)
	if e.meetsOtherHosts() {
		for _, id := range e.groups {
			searches = append(searches, Search{x.groups.Get(id).anyHost, r.FoldedRule(true), e.countsAtBackend})
		}
	}
	return searches
}

func (e *exposure) searchesOnOwnHosts(x *Protections) []Search {
	searches := []Search{{x.sent, e.route.FoldedRule(false), e.countsAsSent}}
	for _, id := range e.groups {
		searches = append(searches, Search{x.groups.Get(id).onHosts, e.route.FoldedRule(true), e.countsAtBackend})
	}
	return searches
}

func (e *exposure) countsAsSent(rule *routing.Rule) bool {
	p := rule.Value.(*protection)
	return p.route.Key != e.route.Key && (e.isInside(p) || e.sharesWhole(p)) && !e.isExemptFrom(p, p.sent-e.sent)
}

func (e *exposure) countsAtBackend(rule *routing.Rule) bool {
	p := rule.Value.(*protection)
	return p.route.Key != e.route.Key && !e.isExemptFrom(p, p.forwarded-e.forwarded)
}

// findRivals sets e.asSent and e.onHosts, if any guard may bind the route. It needs e.anyHost, because a public route also
// exempts from the guards of other hosts.
func (e *exposure) findRivals(x *Protections) {
	isGuarded := e.anyHost != nil
	for _, search := range e.searchesOnOwnHosts(x) {
		found := false
		search.Trie.VisitNear(search.Rule, func(rule *routing.Rule) (stop bool) {
			if search.Counts(rule) {
				found = true
				isGuarded = isGuarded || rule.Value.(*protection).guards
			}
			return found && isGuarded
		})
		if found && search.Trie == x.sent {
			e.asSent = x.sent
		} else if found {
			e.onHosts = append(e.onHosts, search.Trie)
		}
	}
	if !isGuarded {
		e.asSent, e.onHosts = nil, nil
	}
}

// findGuardsOfOtherHosts sets e.anyHost and e.around.
func (e *exposure) findGuardsOfOtherHosts(x *Protections) {
	e.around = map[*routing.Rule]*protection{}
	own := e.route.FoldedRule(true)
	for _, id := range e.groups {
		g, binds := x.groups.Get(id), false
		g.anyHost.VisitNear(own, func(rule *routing.Rule) (stop bool) {
			p := rule.Value.(*protection)
			switch {
			case !e.countsAtBackend(rule): // the route's own protection, or one to which it is an exception
			case p.forwarded > e.forwarded && e.route.Spec.Rewrite == nil:
				binds = true
			default:
				e.around[rule] = e.guardOfOwnHost(g, p.shape)
				binds = binds || p.forwarded > e.forwarded || e.around[rule] != nil
			}
			return false
		})
		if binds {
			e.anyHost = append(e.anyHost, g.anyHost)
		}
	}
}

// guardOfOwnHost returns a guard of a shape that has a host which the route serves too, or nil.
func (e *exposure) guardOfOwnHost(g *group, shape string) *protection {
	own := spec.Grant{Hosts: e.route.Spec.Hosts}
	for _, p := range g.hosted.Under(shape + " ") {
		if len(own.Hosts) == 0 || slices.ContainsFunc(p.route.Spec.Hosts, func(host spec.Host) bool { return own.CoversHosts(host) }) {
			return p
		}
	}
	return nil
}

// isExemptFrom reports whether the route is an exception to p. narrower is how much deeper the path of p is.
func (e *exposure) isExemptFrom(p *protection, narrower int) bool {
	if p.byDefault && e.route.NeedsToken() {
		return true
	}
	return e.states && (narrower <= 0 || e.rule.Order < p.rule.Order)
}

// isInside reports whether p names a path, and the route's path is at least as deep. Their backends don't matter then. A service with
// settings chooses its own path, so it encloses no route that an operator has put there.
func (e *exposure) isInside(p *protection) bool {
	return p.sent > 0 && p.sent <= e.sent && (p.route.Layer != plan.LayerAnnounced || e.route.InheritsAccess())
}

// sharesWhole reports whether p has one of the route's backends, but names no path of it, as a catch-all does. It then binds only the
// requests that it matches itself.
func (e *exposure) sharesWhole(p *protection) bool {
	_, shares := slices.BinarySearch(e.groups, p.group)
	return shares && p.onHosts == nil
}

// appendForwarded appends the path that the backend receives, in lower case, and returns the depth of the route's path there.
func (e *exposure) appendForwarded(dst, path []byte) (_ []byte, depth int) {
	if e.rewrite == nil {
		dst = append(dst, e.prefix...)
		return routing.AppendLowerCase(dst, httpsyntax.CutSegments(path, e.removed)), e.forwarded
	}
	rewritten, err := e.rewrite.Apply(path, nil)
	canonical, pathErr := routing.Canonical(rewritten)
	if err != nil || pathErr != nil { // the route refuses the request
		return routing.AppendLowerCase(dst, path), 0
	}
	chosen := countSegments(path) - e.sent // by the client
	return routing.AppendLowerCase(dst, canonical.Canonical), max(countSegments(canonical.Canonical)-chosen, 0)
}

func countSegments(path []byte) int {
	return bytes.Count(bytes.TrimSuffix(path, []byte("/")), []byte("/"))
}

// Withheld returns the headers that forwardAuth sets for the backends of r on other routes. Clients must not send them through r.
func (t *Table) Withheld(r *plan.Route) []string {
	return xslices.Distinct(slices.Clone(t.cachedExposure(r, UnnamedHosts).withheld))
}
