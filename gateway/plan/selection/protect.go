package selection

import (
	"grapevine/gateway/plan"
	"grapevine/gateway/routing"
)

// This file has rule 10: a check protects its route's path and all below it, whichever route serves a request. rivals.go finds the
// routes that have the request's path, and this file visits them from the inside out:
//
//   - For each kind of check, the first route that has one decides. A public route ends the visit.
//   - Neither affects a route that names the request's host more exactly.
//   - A path that is protected for other hosts, listeners or clients gets 404, unless a route states its access for this request.

// protect applies rule 10 to the route of r, whose exposure is e. Unless mayClose is set, it ignores the guards that would close the path.
func (t *Table) protect(q *routing.Request, r *Result, e *exposure, mayClose bool) {
	var memory [3]rival
	rivals := t.appendRivals(memory[:0], q, e)
	if len(rivals) == 0 {
		return
	}
	if e.states {
		rivals = append(rivals, rival{access: &e.access, serves: true, shares: true, lifts: e.public})
	}
	if len(rivals) > 1 {
		sortRivals(rivals, q.Host)
	}
	for i := range rivals {
		if t.closes(q, r, e, rivals, i) && mayClose {
			r.Decision = Decision{Route: r.Route, Guard: rivals[i].route, Closed: Protected}
			r.Protector = r.Guard
			return
		}
	}
}

// Unclosed returns the checks that the request of r would have if no guard closed its path.
func (t *Table) Unclosed(q *routing.Request, r Result) Decision {
	if r.Closed != Protected {
		return r.Decision
	}
	open := Result{Decision: Decision{Route: r.Route}, Rule: r.Rule}
	t.inherit(q, &open)
	t.protect(q, &open, t.exposureOf(r.Rule), false)
	return open.Decision
}

// sortRivals ranks the hosts of the rivals, and sorts these by insertion, because they are few and mostly in order.
func sortRivals(rivals []rival, host []byte) {
	for i := range rivals {
		if rule := rivals[i].rule; len(rule.Hosts) > 0 {
			rivals[i].hostRank = int32(rule.HostRank(host))
		}
		for j := i; j > 0 && rivals[j].isInnerTo(&rivals[j-1]); j-- {
			rivals[j], rivals[j-1] = rivals[j-1], rivals[j]
		}
	}
}

// isInnerTo reports whether p is visited before another rival. Among equally deep ones, the serving route is first, and the others are in
// the order in which they would get the request.
func (p *rival) isInnerTo(other *rival) bool {
	switch {
	case p.narrower != other.narrower:
		return p.narrower > other.narrower
	case p.serves != other.serves:
		return p.serves
	case p.disabled != other.disabled:
		return other.disabled
	case p.hostRank != other.hostRank:
		return p.hostRank > other.hostRank
	case p.rule.Path.CatchAll() != other.rule.Path.CatchAll():
		return other.rule.Path.CatchAll()
	}
	return p.route.ID < other.route.ID
}

// closes gives r those checks of rivals[i] that no inner rival replaces. It reports whether the request must get 404 instead.
func (t *Table) closes(q *routing.Request, r *Result, e *exposure, rivals []rival, i int) bool {
	p := &rivals[i]
	if p.absent { // its checks can't apply, because they would send a site's cookies to another site's service
		return t.keepsClosed(q, e, p, rivals)
	}
	var replaced plan.Kinds
	isLifted := false
	for j := range i {
		if inner := &rivals[j]; inner.hostRank >= p.hostRank {
			replaced |= inner.applied
			isLifted = isLifted || inner.lifts
		}
	}
	remaining := p.demands &^ replaced
	switch {
	case p.serves:
		if !p.inherits {
			r.Overruled = p.kinds & replaced
			r.Withholds = r.Withholds || (r.Overruled&plan.Who != 0 && p.route.Spec.ForwardAuth != nil)
		}
	case p.disabled || (p.scheduled && !isActive(p.route, q)):
		p.lifts = false
		return remaining != 0 && !isLifted && p.hasTarget
	case r.hasGuard(p.route): // by rule 4
		t.overrule(&r.Decision, p.route, replaced)
	case remaining == 0 || isLifted:
		return false
	default:
		t.addGuard(&r.Decision, p.route, replaced)
		r.Protector = p.route
		if r.Quota == nil && t.Metered {
			r.Quota = t.guardWithQuota(r.Decision)
		}
	}
	if !p.inherits {
		p.applied = p.kinds &^ replaced
	}
	return false
}

// keepsClosed reports whether a rival that protects the path for other hosts, listeners or clients closes it for this request.
func (t *Table) keepsClosed(q *routing.Request, e *exposure, absent *rival, rivals []rival) bool {
	for i := range rivals {
		p := &rivals[i]
		if p.shares && p.narrower >= absent.narrower && (p.states || absent.byDefault()) {
			return false
		}
	}
	isOnListener := absent.rule.IsOnListener(q)
	switch {
	case isOnListener && absent.demands == 0: // it is only private
		return false
	case !isOnListener && e.private: // only trusted clients reach a private listener
		return false
	case absent.disabled || (isOnListener && len(absent.route.Spec.Clients) == 0):
		return true
	}
	return !t.hasTwin(q, func(twin *exposure) bool {
		return twin.sent == absent.sent && twin.forwarded == absent.forwarded && twin.hasGroup(absent.group)
	})
}
