package analysis

import (
	"cmp"
	"fmt"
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
	"grapevine/internal/base/xslices"
)

// sampler compares routes by samples: requests that it makes up, and then routes through the real tables. So there is always a
// request that proves a finding. A sample meets as few conditions as possible, so that it doesn't happen to match a third,
// narrower route.
type sampler struct {
	*Change
	found    []effect
	work     int                     // how many more samples the search may try; 0 once it has given up
	strict   bool                    // it looks only for strict findings
	classes  map[string]*checks      // by their encoding, so that equal checks are the same pointer
	undercut map[[2]*checks]bool     // the cached results of undercuts
	checked  map[*plan.Route]*checks // the cached results of checksOf
	// lastRoute was added to checked last. In a large table, the next route often differs from it only in hosts or path.
	lastRoute *plan.Route
	combined  map[tableDecision]*plan.Route // the cached results of checking
	consumers *[]consumerChange             // the cached result of boundConsumers
	scratch   spec.Route
}

// A search may try maxSamples requests, samplesPerKey more for each changed key, and samplesPerLive more for each route. The pairs of
// routes can be the square of their number. Other work counts as the requests that cost about as much.
const (
	maxSamples         = 50_000
	samplesPerKey      = 50
	samplesPerLive     = 8
	samplesPerEffect   = 250 // nobody reads thousands of findings about one key
	neighborsPerSample = 8   // routes that near visits
	stepsPerSample     = 64  // steps of a search in a trie
)

func newSampler(c *Change) *sampler {
	work := cmp.Or(c.Budget, maxSamples+samplesPerKey*len(c.changes)+samplesPerLive*c.After.Counts.Live)
	return &sampler{
		Change: c, work: work, classes: map[string]*checks{}, checked: map[*plan.Route]*checks{}, undercut: map[[2]*checks]bool{},
		combined: map[tableDecision]*plan.Route{},
	}
}

// charge subtracts work that is already done from the budget, but leaves at least 1. Only spend ends a search, because only then
// is something left undone.
func (s *sampler) charge(samples int) {
	if s.work > 0 {
		s.work = max(s.work-samples, 1)
	}
}

// spend takes one sample from the budget, and reports whether the search may go on. If not, it marks the review as unfinished, so
// that the remaining routes don't pass as harmless.
func (s *sampler) spend() bool {
	s.work--
	if s.work <= 0 || s.isDone() {
		s.work = 0
		s.unfinished = s.unfinished || !s.strict
		s.strictUnfinished = true
	}
	return s.work > 0
}

// add records a finding about r. named is another route that the text mentions, or r itself.
func (s *sampler) add(r, named *plan.Route, problem, remedy string) {
	e := effect{Fault: spec.Fault{Key: r.Key, Problem: problem}, remedy: remedy}
	if named.Key != r.Key {
		e.others = []string{named.Key}
	}
	s.record(e)
}

func (s *sampler) record(e effect) {
	s.found = append(s.found, e)
	if e.code == "" { // a strict finding must not cause the warning of an unfinished review
		s.charge(samplesPerEffect)
	}
}

// selects reports whether a route can match any request. An invalid route may have no path.
func selects(r *plan.Route) bool { return r.Spec.Path != "" || r.Spec.PathRegex != "" }

// ruleOf returns the routing rule for r, or nil if r is nil or selects no request.
func ruleOf(r *plan.Route) *routing.Rule {
	if r == nil {
		return nil
	}
	return routing.NewRule(r.ID, r.Spec, r)
}

// requests yields samples for each of the paths, on each listener of r, with each host, method and client address that one of the
// two routes names. It stops when the budget is used up.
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
			goesOn := s.spend() && yield(q)
			s.charge(q.Steps / stepsPerSample)
			if !goesOn {
				return
			}
		}
	}
}

// sampleHost returns a host that a pattern matches, such as ~.example.com for *.example.com.
func sampleHost(pattern spec.Host) []byte {
	return []byte(strings.Replace(string(pattern), "*", unnamed, 1))
}

// trieOf returns a trie that has only the rule of r.
func trieOf(r *plan.Route) *routing.Trie {
	alone := new(routing.Trie).Edit()
	alone.Insert(ruleOf(r))
	return alone.Done()
}

// either returns the sorted values of two routes' lists, such as their methods. If both lists are empty, and so accept any value,
// it returns only the zero value, which no route names.
func either[T cmp.Ordered](a, b []T) []T {
	if len(a)+len(b) == 0 {
		return make([]T, 1)
	}
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}

// pick returns list[n % len(list)], and divides n by len(list). Calls for several lists thus turn each n into another combination
// of their values.
func pick[T any](list []T, n *int) T {
	picked := list[*n%len(list)]
	*n /= len(list)
	return picked
}

// meetConditions sets the time, the headers and the query of q so that it meets the conditions of the routes a and b. It also
// adds the headers and parameters whose absence other routes ask for, so that these routes don't take the sample.
func (s *sampler) meetConditions(q *routing.Request, a, b *spec.Route) {
	headers, query := slices.Concat(a.Headers, b.Headers), slices.Concat(a.Query, b.Query)
	setValues := func(otherHeaders, otherQuery []spec.Match) {
		q.Fields = nil
		for name, values := range sampleValues(headers, otherHeaders) {
			q.Fields = append(q.Fields, exchange.Field{Name: []byte(name), Value: []byte(values[0])})
		}
		q.Query = []byte("?" + sampleValues(query, otherQuery).Encode())
	}
	setValues(nil, nil) // so that Possible leaves out the routes for other values
	var otherHeaders, otherQuery []spec.Match
	for _, rule := range append(s.RoutesBefore.Served.Possible(q), s.RoutesAfter.Served.Possible(q)...) {
		r := routeOf(rule).Spec
		otherHeaders = append(otherHeaders, xslices.Without(r.Headers, needsValue)...)
		otherQuery = append(otherQuery, xslices.Without(r.Query, needsValue)...)
		if schedule := rule.Schedule(); r == a && schedule != nil && schedule.From.After(q.At) {
			q.At = schedule.From
		}
	}
	if len(otherHeaders)+len(otherQuery) > 0 {
		setValues(otherHeaders, otherQuery)
	}
}

func needsValue(m spec.Match) bool { return m.Present == nil || *m.Present }

// sampleValues returns headers or query parameters that meet the wanted conditions, and fail the others. Each of the others must
// ask for an absent value.
func sampleValues(wanted, others []spec.Match) url.Values {
	values := url.Values{}
	for _, m := range others {
		values.Set(m.Name, unnamed)
	}
	earlier := map[string]string{}
	for _, m := range wanted {
		listed := regexp.QuoteMeta(m.Value + strings.Join(m.Values, "\n"))
		expression := cmp.Or(string(m.Regex), strings.ReplaceAll(listed, "\n", "|"), ".+")
		values.Set(m.Name, cmp.Or(m.Value, commonText(expression, cmp.Or(earlier[m.Name], ".*"))))
		earlier[m.Name] = expression
		if !needsValue(m) {
			values.Del(m.Name)
		}
	}
	return values
}

// checkedBy returns the route whose checks apply to a request. That is the matching route or, if that inherits access, its guard.
// It returns nil if no route matches, or if the request's path is kept closed.
func checkedBy(t *selection.Table, q *routing.Request) *plan.Route {
	return combinedChecks(t, t.Decide(q, t.Match(q)))
}

type tableDecision struct {
	table *selection.Table
	selection.DecisionKey
}

// checking is like checkedBy for a request that is decided. Equal decisions get the same pointer, whose checks are compared only once.
func (s *sampler) checking(t *selection.Table, d selection.Result) *plan.Route {
	if d.Guard == nil {
		return combinedChecks(t, d)
	}
	key := tableDecision{t, d.Key()}
	if s.combined[key] == nil {
		s.combined[key] = combinedChecks(t, d)
	}
	return s.combined[key]
}

func combinedChecks(t *selection.Table, d selection.Result) *plan.Route {
	switch {
	case d.Closed != selection.Open:
		return nil
	case d.Claim != nil && d.Claim.Restricted && d.Route == nil:
		return d.Claim
	case d.Guard == nil:
		return d.Route
	}
	var applied []*plan.Route
	for guard, overruled := range d.GuardsWithKinds() {
		applied = append(applied, guard.Without(overruled))
	}
	r := applied[len(applied)-1] // d.Guard
	for _, guard := range applied[:len(applied)-1] {
		r = r.WithRestrictionsOf(guard)
	}
	if d.Route.Restricted {
		r = r.WithRestrictionsOf(d.Route.Without(d.Overruled))
	}
	r = refusingOtherClients(r)
	if hasContent(d.Route) && r.RespondsItself() && !closes(r) { // a redirect or a fixed response only lends its checks
		r = new(*r)
		r.Spec = new(*r.Spec)
		r.Spec.Redirect, r.Spec.Redirects, r.Spec.Respond = nil, nil, nil
	}
	if own := d.Route.Spec; own.RequireAuth || own.Auth != nil || d.Route.Layer != plan.LayerAnnounced {
		r = new(*r)
		r.Tokens = t.Effective(d.Decision).Tokens
	}
	return r
}

// refusingOtherClients returns r with its field clients as an ipAllowList, which is how a guard applies it.
func refusingOtherClients(r *plan.Route) *plan.Route {
	if len(r.Spec.Clients) > 0 && r.Spec.IPAllowList == nil {
		r = new(*r)
		r.Spec = new(*r.Spec)
		r.Spec.IPAllowList = r.Spec.Clients
	}
	return r
}

// receives reports whether, after the change, the checks of r apply to a sample for one of the paths. The samples are made for r
// and other. If counts is not nil, it must also return true for the sample.
func (s *sampler) receives(r, other *plan.Route, counts func(*routing.Request) bool, paths ...string) bool {
	for q := range s.requests(r, other, paths...) {
		if sameKey(checkedBy(&s.RoutesAfter, q), r) && (counts == nil || counts(q)) {
			return true
		}
	}
	return false
}

// sameKey reports whether a and b are versions of the same route. It is false if either is nil.
func sameKey(a, b *plan.Route) bool { return a != nil && b != nil && a.Key == b.Key }

// placeOf returns the path and the host of a sample for people.
func placeOf(q *routing.Request) string { return placeOn(q, shownHost(q)) }

func placeOn(q *routing.Request, hosts string) string {
	if hosts == "" {
		return shownPath(q) + " on any host"
	}
	return shownPath(q) + " on host " + hosts
}

// shownHost returns the pattern from which the host of a sample was made.
func shownHost(q *routing.Request) string { return strings.Replace(string(q.Host), unnamed, "*", 1) }

// shownPath returns the path of a sample, with parameters for the segments that stand for any, and without these at its end.
func shownPath(q *routing.Request) string {
	segments := strings.Split(strings.TrimRight(string(q.Path), "/"+unnamed), "/")
	for i, segment := range segments {
		if segment == unnamed {
			segments[i] = fmt.Sprintf("{p%d}", i)
		}
	}
	return cmp.Or(strings.Join(segments, "/"), "/")
}
