package selection

import (
	"slices"
	"sync"

	"grapevine/gateway/auth/accessrule"
	"grapevine/gateway/plan"
	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
)

var pathBuffers = sync.Pool{New: func() any { return new([]byte) }}

// preferLowerCase routes a request with capital letters again, with its path in lower case. It replaces r by that result if it is
// a stricter route to the same backend. Many backends ignore case, so /ADMIN/users would otherwise evade a protected
// /admin/{**rest} through a catch-all.
func (t *Table) preferLowerCase(q *routing.Request, r *Result) {
	if r.Err != nil || r.Closed != Open || r.Route.Forwards() == nil {
		return
	}
	buffer := pathBuffers.Get().(*[]byte)
	defer pathBuffers.Put(buffer)
	*buffer = routing.AppendLowerCase((*buffer)[:0], q.Path)
	if needsCapitals(r, *buffer) {
		return
	}
	sent := q.Path
	q.Path = *buffer
	lower := t.decideAsSpelled(q, t.Match(q))
	q.Path = sent
	if lower.Err != nil || t.evades(r.Decision, lower.Decision) {
		lower.Evading = r.Route
		*r = lower
	}
}

// needsCapitals reports whether the route of r matches the path only with its capitals, as a route for /Admin does. Such a route
// keeps the request.
func needsCapitals(r *Result, lower []byte) bool {
	if r.Rule.Regex != nil {
		return !r.Rule.MatchesRegex(lower)
	}
	return !r.Route.Spec.CaseInsensitive && slices.ContainsFunc(r.Rule.Path.Segments, func(s spec.Segment) bool {
		return s.Kind == spec.Literal && hasCapitals(s.Text)
	})
}

// evades reports whether the decision d lets requests reach a backend that other would keep from it.
func (t *Table) evades(d, other Decision) bool {
	if other.Route == nil || other == d {
		return false
	}
	pair := [2]Decision{d, other}
	if known, ok := t.Cache.evades.Load(pair); ok {
		return known.(bool)
	}
	// These two routes count whatever the backend is: one with a fixed 403 has none, and an invalid route's backend is unknown.
	guardsAny := accessrule.Closes(other.Route.Spec) || (other.Route.Invalid && other.Route.Restricted)
	result := guardsAny || (t.isStricter(other, d) && t.Plan.Deliveries(d.Route, plan.Direct).Meets(t.Plan.Deliveries(other.Route, plan.Direct)))
	t.Cache.evades.Store(pair, result)
	return result
}

// isStricter reports whether the decision d rejects callers that other admits. Each may have a check that the other lacks. But a
// route that admits anyone without credentials, and only has a filter such as httpsOnly, is never stricter than one that doesn't.
// A rate limit for a narrower path, such as that of a login, is stricter too.
func (t *Table) isStricter(d, other Decision) bool {
	if d.Closed != Open || (d.Guard != nil && d.Guard.Spec.RejectsAll()) {
		return true
	}
	own, others := t.Effective(d), t.Effective(other)
	isNarrower := own.Spec.Path.Template().Literals() > others.Spec.Path.Template().Literals()
	if own.HasRateLimit() && isNarrower && !t.moreOpen(own, others) {
		return true
	}
	if admitsStrangers(own) && !admitsStrangers(others) {
		return false
	}
	return t.moreOpen(others, own)
}

// admitsStrangers reports whether a route serves a client without credentials from any address.
func admitsStrangers(r *plan.Route) bool {
	return !r.Invalid && !r.NeedsToken() && r.Spec.AdmitsStrangers()
}

// hasCapitals reports whether a canonical path has capital letters outside its escapes.
func hasCapitals[T string | []byte](path T) bool {
	for i := range len(path) {
		if path[i]-'A' <= 'Z'-'A' && path[max(i-1, 0)] != '%' && path[max(i-2, 0)] != '%' {
			return true
		}
	}
	return false
}
