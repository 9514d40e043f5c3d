package selection

import (
	"cmp"
	"slices"

	"grapevine/gateway/plan"
	"grapevine/gateway/routing"
)

// This file has rule 10: a protected path stays protected, whichever route serves it.
//
//   - A route inside a protected route gets its checks, unless it states its own access.
//   - A broader route to the same backend gets them too.
//   - Where the protected route doesn't exist, because it is disabled or is for other hosts, listeners or clients, they get 404.

// rival is a protected or public route that has the path of a request, which another route serves.
type rival struct {
	*protection
	narrower int  // how much deeper its path is than that of the serving route
	off      bool // it is disabled, or outside its schedule
	absent   bool // it is off, or doesn't exist on the request's listener or for its client
}

// protect applies rule 10 to the route of r, whose exposure is e.
func (t *Table) protect(q *routing.Request, r *Result, e *exposure) {
	r.Withholds = len(e.withheld) > 0
	if !e.meetsGuards() {
		return
	}
	buffer := pathBuffers.Get().(*[]byte)
	defer pathBuffers.Put(buffer)
	forwarded, depth := e.appendForwarded((*buffer)[:0], q.Path)
	if len(forwarded) == 0 {
		forwarded = append(forwarded, '/')
	}
	*buffer = forwarded

	var memory [4]rival
	rivals := e.appendRivalsAtBackend(memory[:0], q, forwarded, depth)
	if e.asSent != nil {
		*buffer = routing.AppendLowerCase(*buffer, q.Path)
		rivals = e.appendRivalsAsSent(rivals, q, (*buffer)[len(forwarded):])
	}
	if len(rivals) > 1 {
		slices.SortStableFunc(rivals, compareRivals)
	}
	public := t.applyRivals(q, r, e, rivals)
	if e.anyHost != nil && r.Closed == Open && !hasCheckingGuard(r.Decision) {
		// The guard's own checks would send a site's cookies to another site's service, so the path is closed instead.
		if guard := e.guardOfOtherHost(q, forwarded, depth, public); guard != nil {
			r.closeFor(guard.route)
		}
	}
}

// applyRivals gives r the checks of its rivals, the narrowest first, or closes it. It returns the rival that makes the path public, if any.
func (t *Table) applyRivals(q *routing.Request, r *Result, e *exposure, rivals []rival) (public *protection) {
	isRepeated := false // the same path on another listener, or for other clients, is deliberate
	for _, p := range rivals {
		switch {
		case e.isExemptFrom(p.protection, p.narrower): // the route is an exception to this rival
		case p.absent && (e.private || (isRepeated && !p.off)): // an absent rival closes no private route, nor a deliberately repeated path
		case p.absent && !p.off && (p.narrower == 0 || t.hasTwin(q, e, p.protection)):
			isRepeated = true
		case p.absent:
			r.closeFor(p.route)
			return nil
		case p.checks || p.byDefault:
			t.addGuard(r, p.route)
			if p.checks && !p.route.Spec.InheritAccess {
				return nil
			}
		case p.states:
			return p.protection
		}
	}
	return nil
}

// hasTwin reports whether a configured route serves the path of p, which doesn't exist for the request.
func (t *Table) hasTwin(q *routing.Request, e *exposure, p *protection) bool {
	if e.route.ChangesPath() { // the request has another path than the one that p protects
		return false
	}
	var memory [4]*routing.Rule
	for _, rule := range t.Served.AppendMatching(memory[:0], q) {
		if !rule.Inherits() && !rule.Managed && rule.Depth() == p.forwarded && RouteOf(rule).HasContent() && !RouteOf(rule).ChangesPath() {
			return true
		}
	}
	return false
}

func hasCheckingGuard(d Decision) bool {
	for guard := range d.Guards() {
		if guard.HasCheck() || guard.NeedsToken() {
			return true
		}
	}
	return false
}

// appendMatching appends the rules of a trie that would match q if it had another path.
func appendMatching(rules []*routing.Rule, trie *routing.Trie, q *routing.Request, path []byte) []*routing.Rule {
	sent := q.Path
	q.Path = path
	rules = trie.AppendMatching(rules, q)
	q.Path = sent
	return rules
}

func newRival(p *protection, q *routing.Request, narrower int) rival {
	off := p.disabled || !isActive(p.route, q)
	return rival{p, narrower, off, off || !p.rule.ExistsFor(q)}
}

// compareRivals sorts the narrowest rival first, and among equal ones those that exist.
func compareRivals(a, b rival) int {
	if a.narrower != b.narrower || a.absent == b.absent {
		return cmp.Compare(b.narrower, a.narrower)
	}
	if a.absent {
		return 1
	}
	return -1
}

// appendRivalsAtBackend appends the routes on the request's host that send the same path to one of the route's backends.
func (e *exposure) appendRivalsAtBackend(rivals []rival, q *routing.Request, forwarded []byte, depth int) []rival {
	var memory [4]*routing.Rule
	for _, trie := range e.onHosts {
		for _, rule := range appendMatching(memory[:0], trie, q, forwarded) {
			if p := rule.Value.(*protection); p.route.Key != e.route.Key {
				rivals = append(rivals, newRival(p, q, p.forwarded-depth))
			}
		}
	}
	return rivals
}

// appendRivalsAsSent appends the routes around the serving route. path is that of the request, in lower case.
func (e *exposure) appendRivalsAsSent(rivals []rival, q *routing.Request, path []byte) []rival {
	var memory [4]*routing.Rule
	for _, rule := range appendMatching(memory[:0], e.asSent, q, path) {
		p := rule.Value.(*protection)
		encloses := (e.isInside(p) && p.rule.SharesPattern(e.rule, q.Host)) || e.sharesWhole(p)
		if encloses && p.route.Key != e.route.Key && p.rule.ExistsFor(q) {
			rivals = append(rivals, newRival(p, q, p.sent-e.sent))
		}
	}
	return rivals
}

// guardOfOtherHost returns a route that protects the forwarded path on another host, or nil. depth is that of the serving route's
// path. public may be nil, or a route that makes the path public: that is an exception only to the guards around it.
func (e *exposure) guardOfOtherHost(q *routing.Request, forwarded []byte, depth int, public *protection) *protection {
	if e.hosts != AllHosts && len(e.rule.Hosts) > 0 && !e.rule.NamesHost(q.Host) {
		return nil // a wildcard may stand for the sites of many customers
	}
	var memory [4]*routing.Rule
	for _, trie := range e.anyHost {
		for _, rule := range appendMatching(memory[:0], trie, q, forwarded) {
			p, around := rule.Value.(*protection), e.around[rule]
			// The same path is deliberate on a host that an operator has named, and beside a route for certain clients.
			isRepeated := p.forwarded == depth && (len(p.route.Spec.Clients) > 0 || e.hosts == AllHosts)
			switch {
			case e.isExemptFrom(p, p.forwarded-depth), public != nil && public.forwarded >= p.forwarded:
				// The serving route or the public one is an exception to this guard.
			case p.forwarded > depth:
				return p
			case around != nil && !isRepeated:
				return around
			}
		}
	}
	return nil
}

// closeFor answers the request with 404, because the guard that protects its path doesn't exist for it.
func (r *Result) closeFor(guard *plan.Route) {
	r.Decision = Decision{Route: r.Route, Guard: guard, Closed: Protected}
	r.Protector = guard
}

// addGuard adds a guard and its quotas to r, unless r has it already.
func (t *Table) addGuard(r *Result, guard *plan.Route) {
	for known := range r.Guards() {
		if known.Key == guard.Key {
			return
		}
	}
	r.Protector = guard
	if r.Guard == nil {
		r.Guard = guard
	} else {
		r.further = t.Cache.listOf(guardList{guard, r.further})
	}
	if r.Quota == nil {
		r.Quota = t.guardWithQuota(r.Decision)
	}
}

// Undecided returns a route that protects the path of a request on another host, if r serves it to strangers only because an
// operator has named its host. That is right for a shared web server, and wrong for an application with two names, so the operator
// has to decide. It returns nil if there is no such route, or the serving route has allowAnonymous.
func (t *Table) Undecided(q *routing.Request, r Result) *plan.Route {
	isServed := r.Rule != nil && r.Err == nil && r.Closed == Open
	if !t.Protections.Any() || !isServed || len(r.Route.Spec.Hosts) == 0 || r.Route.StatesAccess() {
		return nil
	}
	t.protect(q, &r, t.cachedExposure(r.Route, AllHosts))
	if r.Closed != Protected {
		return nil
	}
	return r.Guard
}
