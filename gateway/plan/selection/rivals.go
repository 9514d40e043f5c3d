package selection

import (
	"slices"

	"grapevine/gateway/plan"
	"grapevine/gateway/routing"
)

// This file finds the routes that have the path of a request, for rule 10.

// rival is a route that protects the path of a request, or makes it public.
type rival struct {
	*access
	narrower int32      // how much deeper its path is than that of the serving route
	hostRank int32      // how exactly it names the request's host
	serves   bool       // it is the serving route
	shares   bool       // it exists for the request, and has a backend of the serving route
	lifts    bool       // it makes the request public
	absent   bool       // it protects the path at that backend, but only for other hosts, listeners or clients
	applied  plan.Kinds // the kinds for which its check has replaced the outer ones
}

// appendRivals appends the rivals of a request for the route of e, without that route.
func (t *Table) appendRivals(rivals []rival, q *routing.Request, e *exposure) []rival {
	sent, lower := q.Path, q.Path
	needsLower := e.readsPath && hasCapitals(sent)
	var buffer *[]byte
	if e.changesAny || needsLower {
		buffer = pathBuffers.Get().(*[]byte)
		*buffer = (*buffer)[:0]
	}
	if needsLower {
		*buffer = routing.AppendLowerCase(*buffer, sent)
		lower, q.Path = *buffer, *buffer
	}
	var memory [4]*routing.Rule
	for i := range e.targets {
		to := &e.targets[i]
		depth := to.depth
		if to.changesPath {
			start := len(*buffer)
			*buffer, depth = to.appendForwarded(*buffer, sent)
			q.Path = (*buffer)[start:]
		}
		for _, trie := range to.tries {
			for _, rule := range trie.AppendMatching(memory[:0], q) {
				rivals = t.appendAtTarget(rivals, q, e, to, rule, depth, sent)
			}
		}
		q.Path = lower
	}
	if e.asSent != nil {
		for _, rule := range e.asSent.AppendMatching(memory[:0], q) {
			if p := protectionOf(rule); e.countsAsSent(p) {
				rivals = t.appendAsSent(rivals, q, e, p, e.hasGroup(p.group), sent)
			}
		}
	}
	q.Path = sent
	if buffer != nil {
		pathBuffers.Put(buffer)
	}
	return rivals
}

// appendAtTarget appends the rival for a rule that matches the path which a target receives. depth is that of the serving route's
// path there, and sent the request's own path.
func (t *Table) appendAtTarget(rivals []rival, q *routing.Request, e *exposure, to *target, rule *routing.Rule, depth int, sent []byte) []rival {
	p := protectionOf(rule)
	found := rival{access: &p.access, narrower: int32(p.forwarded - depth)}
	if rule == p.anyHost && len(rivals) > 0 && rivals[0].access == found.access && rivals[0].shares { // it has the request's host too
		return rivals
	}
	if !e.countsAt(to, p) {
		return rivals
	}
	isSamePath := !to.changesPath && !p.changesPath
	if rule != p.anyHost && p.existsFor(q) {
		found.shares = true
		found.lifts = p.public && isSamePath && p.matchesWhole(sent)
		return appendOnce(rivals, found)
	}
	if rule != p.anyHost && isSamePath {
		rivals = t.appendAsSent(rivals, q, e, p, true, sent)
	}
	if p.guards && p.route.Key != e.route.Key { // rule 4 applies a replaced route on all hosts
		found.absent = true
		rivals = append(rivals, found)
	}
	return rivals
}

// appendAsSent appends the rival for a route that has the path of the request as its client sends it. shares says whether that route
// has a backend of the serving one.
func (t *Table) appendAsSent(rivals []rival, q *routing.Request, e *exposure, p *protection, shares bool, sent []byte) []rival {
	found := rival{access: &p.access, narrower: int32(p.sent - e.sent)}
	switch {
	case !p.rule.IsOnListener(q), !shares && e.mayLeave(p) && t.isOtherSite(q, p, sent):
		return rivals
	case p.rule.Conditions.AdmitsClient(q):
		found.shares = shares
		found.lifts = p.public && e.isLiftedBy(p, shares) && p.matchesWhole(sent)
	case !p.hasTarget || !e.isInside(p) || t.servesOthers(q, p, sent):
		return rivals
	}
	return appendOnce(rivals, found)
}

// appendOnce appends a rival that has a check for the request, or lifts those of others. If its route was found in another way too, the
// deeper path counts.
func appendOnce(rivals []rival, found rival) []rival {
	if found.demands == 0 && !found.lifts {
		return rivals
	}
	for i := range rivals {
		if known := &rivals[i]; known.route == found.route && !known.absent {
			known.narrower = max(known.narrower, found.narrower)
			known.shares = known.shares || found.shares
			known.lifts = known.lifts || found.lifts
			return rivals
		}
	}
	return append(rivals, found)
}

func (p *protection) existsFor(q *routing.Request) bool {
	return p.rule.IsOnListener(q) && (p.rule.Conditions == nil || p.rule.Conditions.AdmitsClient(q))
}

// matchesWhole reports whether the route matches a path for which its rules in the index match. These include the paths below a guard.
func (p *protection) matchesWhole(path []byte) bool {
	return !p.guards || p.rule.Regex != nil || p.rule.Path.CatchAll() || len(p.rule.Path.Segments) == countSegments(path)
}

// isOtherSite reports whether a request belongs to configured routes with hosts, of which none has a backend of p.
func (t *Table) isOtherSite(q *routing.Request, p *protection, sent []byte) (isOther bool) {
	var memory [4]*routing.Rule
	for _, rule := range t.appendServed(memory[:0], q, sent) {
		if isOfSite(rule) {
			if t.exposureOf(rule).hasGroup(p.group) {
				return false
			}
			isOther = true
		}
	}
	return isOther
}

func isOfSite(rule *routing.Rule) bool { return len(rule.Hosts) > 0 && !rule.Announced }

// servesOthers reports whether a configured route serves the path of p to a client that p doesn't list. That field then only chooses
// between the two.
func (t *Table) servesOthers(q *routing.Request, p *protection, sent []byte) bool {
	var memory [4]*routing.Rule
	return slices.ContainsFunc(t.appendServed(memory[:0], q, sent), func(rule *routing.Rule) bool {
		return mayBeTwin(rule) && rule.Depth() == p.sent
	})
}

// hasTwin reports whether a configured route matches a request, and isTwin returns true for it.
func (t *Table) hasTwin(q *routing.Request, isTwin func(*exposure) bool) bool {
	var memory [4]*routing.Rule
	return slices.ContainsFunc(t.appendServed(memory[:0], q, q.Path), func(rule *routing.Rule) bool {
		return mayBeTwin(rule) && isTwin(t.exposureOf(rule))
	})
}

func mayBeTwin(rule *routing.Rule) bool {
	return !rule.Inherits() && !rule.Managed && RouteOf(rule).HasContent()
}

// appendServed appends the served rules that would match q if it had another path.
func (t *Table) appendServed(rules []*routing.Rule, q *routing.Request, path []byte) []*routing.Rule {
	searched := q.Path
	q.Path = path
	rules = t.Served.AppendMatching(rules, q)
	q.Path = searched
	return rules
}
