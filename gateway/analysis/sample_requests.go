package analysis

import (
	"cmp"
	"iter"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"grapevine/gateway/exchange"
	"grapevine/gateway/plan"
	"grapevine/gateway/plan/selection"
	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
)

// sampler compares routes by requests that it makes up, and that the real tries then route. So a finding always has a
// request behind it. A sample meets no more conditions than it must, so that third routes take it only if they take all its like.
type sampler struct {
	*Change
	found    []effect
	work     int  // see spend
	strict   bool // it looks only for strict findings
	classes  map[string]*checks
	undercut map[[2]*checks]bool // see undercuts
	// last has the checks of lastRoute. Large tables repeat one route for many hosts or paths.
	last      *checks
	lastRoute *plan.Route
	scratch   spec.Route
}

// A search may try maxSamples requests, and samplesPerKey more for each changed key. The pairs of routes can be the
// square of their number.
const (
	maxSamples       = 50_000
	samplesPerKey    = 50
	samplesPerEffect = 250 // nobody reads thousands of findings about one key
	rulesPerSample   = 64  // looking at so many rules counts as one request
)

func newSampler(c *Change) *sampler {
	return &sampler{Change: c, work: cmp.Or(c.Budget, maxSamples+samplesPerKey*len(c.changes)), classes: map[string]*checks{}, undercut: map[[2]*checks]bool{}}
}

// spend reports whether the search may go on. Where it ends, it marks the review, so that the rest doesn't pass as harmless.
func (s *sampler) spend() bool {
	s.work--
	if s.work <= 0 || s.isDone() {
		s.work = 0
		s.unfinished = s.unfinished || !s.strict
		s.strictUnfinished = true
	}
	return s.work > 0
}

func (s *sampler) add(r, named *plan.Route, problem, remedy string) {
	e := effect{Fault: spec.Fault{Key: r.Key, Problem: problem}, remedy: remedy}
	if named.Key != r.Key {
		e.others = []string{named.Key}
	}
	s.record(e)
}

func (s *sampler) record(e effect) {
	s.found = append(s.found, e)
	if s.work > 0 && e.code == "" { // a strict finding must not cause the warning of an unfinished review
		s.work = max(s.work-samplesPerEffect, 1)
	}
}

func selects(r *plan.Route) bool { return r.Spec.Path != "" || r.Spec.PathRegex != "" }

// ruleOf returns nil if r is nil or selects no request.
func ruleOf(r *plan.Route) *routing.Rule {
	if r == nil {
		return nil
	}
	return routing.NewRule(r.ID, r.Spec, r)
}

// requests yields requests for the paths that may meet the other conditions of both routes.
func (s *sampler) requests(r, other *plan.Route, paths ...string) iter.Seq[*routing.Request] {
	a, b := r.Spec, other.Spec
	hosts, methods := either(a.Hosts, b.Hosts), either(a.Methods, b.Methods)
	clients, listeners := either(a.Clients, b.Clients), a.ServedOn()
	return func(yield func(*routing.Request) bool) {
		for n := range len(paths) * len(hosts) * len(methods) * len(clients) * len(listeners) {
			q := &routing.Request{
				Path:     []byte(pick(paths, &n)),
				Host:     sampleHost(pick(hosts, &n)),
				Method:   string(pick(methods, &n)),
				Client:   pick(clients, &n).Prefix().Addr(),
				Listener: pick(listeners, &n),
				At:       s.Now,
			}
			s.meetConditions(q, a, b)
			if !s.spend() || !yield(q) {
				return
			}
		}
	}
}

func sampleHost(pattern spec.Host) []byte {
	return []byte(strings.Replace(string(pattern), "*", unnamed, 1))
}

// trieOf returns a trie that has only the rule of r.
func trieOf(r *plan.Route) *routing.Trie {
	alone := new(routing.Trie).Edit()
	alone.Insert(ruleOf(r))
	return alone.Done()
}

// either returns the values of both lists. If both accept any value, it returns the zero value, which no route names.
func either[T cmp.Ordered](a, b []T) []T {
	if len(a)+len(b) == 0 {
		return make([]T, 1)
	}
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}

// pick takes one digit from n, which numbers the combinations of several lists.
func pick[T any](list []T, n *int) T {
	picked := list[*n%len(list)]
	*n /= len(list)
	return picked
}

// meetConditions sets the time, the headers and the query for two routes.
func (s *sampler) meetConditions(q *routing.Request, a, b *spec.Route) {
	headers, query := slices.Concat(a.Headers, b.Headers), slices.Concat(a.Query, b.Query)
	var otherHeaders, otherQuery []spec.Match
	for _, c := range append(s.RoutesBefore.Served.Candidates(q), s.RoutesAfter.Served.Candidates(q)...) {
		r := routeOf(c.Rule).Spec
		otherHeaders = append(otherHeaders, r.Headers...)
		otherQuery = append(otherQuery, r.Query...)
		if schedule := c.Rule.Schedule(); r == a && schedule != nil && schedule.From.After(q.At) {
			q.At = schedule.From
		}
	}
	for name, values := range sampleValues(headers, otherHeaders) {
		q.Fields = append(q.Fields, exchange.Field{Name: []byte(name), Value: []byte(values[0])})
	}
	q.Query = []byte("?" + sampleValues(query, otherQuery).Encode())
}

// sampleValues returns values that meet the wanted conditions, and fail those of the others that ask for an absent value.
func sampleValues(wanted, others []spec.Match) url.Values {
	values := url.Values{}
	for _, m := range others {
		if m.Present != nil && !*m.Present {
			values.Set(m.Name, unnamed)
		}
	}
	earlier := map[string]string{}
	for _, m := range wanted {
		listed := regexp.QuoteMeta(m.Value + strings.Join(m.Values, "\n"))
		expression := cmp.Or(string(m.Regex), strings.ReplaceAll(listed, "\n", "|"), ".+")
		values.Set(m.Name, cmp.Or(m.Value, commonText(expression, cmp.Or(earlier[m.Name], ".*"))))
		earlier[m.Name] = expression
		if m.Present != nil && !*m.Present {
			values.Del(m.Name)
		}
	}
	return values
}

// checkedBy returns the route whose checks a request meets: its guard, or else its own route. It returns nil if there is
// none, or if the request is closed.
func checkedBy(t *selection.Table, q *routing.Request) *plan.Route {
	d := t.Decide(q, t.Match(q))
	switch {
	case d.Closed != selection.Open:
		return nil
	case d.Claim != nil && d.Claim.Restricted && d.Route == nil:
		return d.Claim
	case d.Guard == nil:
		return d.Route
	}
	r := d.Guard
	for guard := range d.Guards() {
		if guard != d.Guard {
			r = r.WithRestrictionsOf(guard)
		}
	}
	if d.Route.Restricted { // it has inheritAccess
		r = r.WithRestrictionsOf(d.Route)
	}
	if r.Spec.Clients != nil && r.Spec.IPAllowList == nil { // a guard refuses other clients
		r = new(*r)
		r.Spec = new(*r.Spec)
		r.Spec.IPAllowList = r.Spec.Clients
	}
	if own := d.Route.Spec; own.RequireAuth || own.Auth != nil || own.InheritAccess {
		r = new(*r)
		r.Tokens = t.Effective(d.Decision).Tokens
	}
	return r
}

// receives reports whether r has a request for one of the paths after the change. The request is also made for other.
func (s *sampler) receives(r, other *plan.Route, counts func(*routing.Request) bool, paths ...string) bool {
	for q := range s.requests(r, other, paths...) {
		if sameKey(checkedBy(&s.RoutesAfter, q), r) && (counts == nil || counts(q)) {
			return true
		}
	}
	return false
}

func sameKey(a, b *plan.Route) bool { return a != nil && b != nil && a.Key == b.Key }
