package gateway

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"grapevine/gateway/plan"
	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
)

// This file finds the routes that almost match a request which gets 404, so that an explanation can point to a likely mistake. Each
// difference in listener, host, method or path adds to a route's distance from the request, and the nearest routes are listed. For
// example, the route /api/orders has the distance 1 from a request for /api/ordres, and the distance 3 from a request for /api/users.

// NearRoute is a route that almost matches a request.
type NearRoute struct {
	Route  string `json:"route" doc:"id of the route"`
	Reason string `json:"reason" doc:"what differs from the request: the listener, the host, the method or the path"`
}

const (
	// maxNear is the maximum number of near routes in an explanation.
	maxNear = 5
	// maxNearExpressions limits the regular expressions of other hosts and listeners that one explanation evaluates.
	maxNearExpressions = 1000
)

// Each difference between a request and a route adds to their distance. A route beyond maxDistance is not near.
const (
	slip        = 1 // a path segment that differs in case, or by one typing error
	partlyOther = 2 // another listener, a related host, or more or fewer segments
	whollyOther = 3 // another host, method or segment
	maxDistance = 6
)

// miss describes how a route differs from a request. Each of the four distances is 0 if that part matches.
type miss struct {
	route                        *route
	listener, host, method, path int
	shared                       int  // the number of literal path segments that are equal or similar to the request's
	similar                      bool // a host or a segment counts as close to the request's, although it is not equal
	onlyCase, below              bool // the path differs only in case, or only in that the request has more segments
}

func (m miss) distance() int { return m.listener + m.host + m.method + m.path }

// isNear reports whether the route is within maxDistance, and differs in more than the method. A route whose listener, host and path
// match is not near, because the explanation already lists it as a Candidate.
func (m miss) isNear() bool { return m.distance() > m.method && m.distance() <= maxDistance }

// compare orders misses by distance, the nearest first. At equal distance, the route with more shared segments comes first.
func (m miss) compare(other miss) int {
	return cmp.Or(cmp.Compare(m.distance(), other.distance()), cmp.Compare(other.shared, m.shared))
}

// nearSearch compares one request with routes.
type nearSearch struct {
	*Explanation
	listener    spec.ListenerName
	segments    []string
	expressions int // the number of regular expressions that the search has asked to evaluate
}

// near returns the routes that are nearest to an explained request. It reads every route once, and allocates nothing for
// those that it leaves out.
func (t *Table) near(q Question, e *Explanation) (list []NearRoute) {
	s := nearSearch{Explanation: e, listener: spec.ListenerName(strings.ToLower(q.Listener))}
	s.listener = cmp.Or(s.listener, defaultListener(strings.HasPrefix(strings.ToLower(q.URL), "https:")))
	if path := strings.Trim(e.Match, "/"); path != "" {
		s.segments = strings.Split(path, "/")
	}
	var best []miss
	for _, r := range t.routes.Under("") {
		if len(r.rules) == 0 {
			continue
		}
		m := s.compare(r, true)
		if !m.isNear() || len(best) == maxNear && m.compare(best[maxNear-1]) >= 0 {
			continue
		}
		if m.similar && t.usesVariables(r) { // otherwise a reader could guess a hidden value letter by letter
			m = s.compare(r, false)
		}
		if m.isNear() {
			best = append(best, m)
			slices.SortStableFunc(best, miss.compare)
			best = best[:min(len(best), maxNear)]
		}
	}
	for _, m := range best {
		list = append(list, NearRoute{Route: m.route.id, Reason: s.reason(m)})
	}
	return list
}

// usesVariables reports whether a route comes from a static file and contains variables, whose values an explanation must not reveal.
func (t *Table) usesVariables(r *route) bool {
	return r.planned.Origin() == plan.LayerStatic && len(t.plan.Static.Variables()) > 0 && t.plan.Static.UsesVariables(r.planned.Key)
}

// compare returns how the route r differs from the request. If lenient is set, a host or segment that resembles the request's adds less
// to the distance than an unrelated name does.
func (s *nearSearch) compare(r *route, lenient bool) miss {
	m, rule := miss{route: r}, r.rules[0]
	if on := r.planned.Spec.ServedOn(); !slices.Contains(on, s.listener) && !slices.Contains(on, routing.AnyListener) {
		m.listener = partlyOther
	}
	if c := rule.Conditions; c != nil && len(c.Methods) > 0 && !slices.Contains(c.Methods, s.Method) {
		m.method = whollyOther
	}
	switch {
	case len(rule.Hosts) == 0 || slices.ContainsFunc(rule.Hosts, s.hasHost):
	case lenient && slices.ContainsFunc(rule.Hosts, s.resemblesHost):
		m.host, m.similar = partlyOther, true
	default:
		m.host = whollyOther
	}
	if rule.Regex == nil {
		s.comparePath(&m, rule, lenient)
	} else if !m.isNear() || !s.matchesExpression(rule) {
		m.path = maxDistance + 1 // there is no measure for the distance to an expression
	}
	return m
}

// hasHost reports whether the request's host matches a host pattern, such as example.com or *.example.com.
func (s *nearSearch) hasHost(pattern string) bool {
	if domain, ok := strings.CutPrefix(pattern, "*"); ok {
		return strings.HasSuffix(s.Host, domain)
	}
	return s.Host == pattern
}

// resemblesHost reports whether the request's host differs from pattern by a typing error, or by one leading label, as www.example.com
// differs from example.com.
func (s *nearSearch) resemblesHost(pattern string) bool {
	_, aboveHost, _ := strings.Cut(s.Host, ".")
	_, abovePattern, _ := strings.Cut(pattern, ".")
	return s.Host != "" && (aboveHost == pattern || abovePattern == s.Host || isMistyped(s.Host, pattern))
}

// matchesExpression reports whether the rule's regular expression matches the request's path, as it is or without a final slash. After
// maxNearExpressions calls, it always returns false.
func (s *nearSearch) matchesExpression(rule *routing.Rule) bool {
	s.expressions++
	return s.expressions <= maxNearExpressions && (rule.Regex.MatchString(s.Match) || rule.Regex.MatchString(strings.TrimSuffix(s.Match, "/")))
}

// comparePath compares the rule's path template with the request's path, segment by segment, and records the differences in m.
func (s *nearSearch) comparePath(m *miss, rule *routing.Rule, lenient bool) {
	otherCase := 0
	for i, segment := range rule.Path.Segments {
		switch {
		case segment.Kind == spec.CatchAll:
		case i >= len(s.segments):
			m.path += partlyOther
		case segment.Kind == spec.Parameter:
		case segment.Text == s.segments[i] || rule.Fold && strings.EqualFold(segment.Text, s.segments[i]):
			m.shared++
		case lenient && strings.EqualFold(segment.Text, s.segments[i]):
			m.path, m.shared, m.similar, otherCase = m.path+slip, m.shared+1, true, otherCase+slip
		case lenient && isMistyped(segment.Text, s.segments[i]):
			m.path, m.shared, m.similar = m.path+slip, m.shared+1, true
		default:
			m.path += whollyOther
		}
	}
	if len(s.segments) > len(rule.Path.Segments) && !rule.Path.CatchAll() {
		m.below = m.path == 0
		m.path += partlyOther
	}
	m.onlyCase = m.path == otherCase
	// Without a common segment, only a route for this very host is near, and only if it lacks a catch-all.
	if m.path > 0 && m.shared == 0 && (!m.below || m.host > 0 || len(rule.Hosts) == 0) {
		m.path = maxDistance + 1
	}
}

// isMistyped reports whether two names differ by one added or changed letter, or by two swapped neighboring letters. It returns false if
// both names are shorter than three letters, because almost all such names would count as mistyped.
func isMistyped(a, b string) bool {
	if len(a) > len(b) {
		a, b = b, a
	}
	if len(b) < 3 || len(b)-len(a) > 1 {
		return false
	}
	for a != "" && a[0] == b[0] {
		a, b = a[1:], b[1:]
	}
	for a != "" && a[len(a)-1] == b[len(b)-1] {
		a, b = a[:len(a)-1], b[:len(b)-1]
	}
	return len(b) == 1 || len(a) == 2 && len(b) == 2 && a[0] == b[1] && a[1] == b[0]
}

// reason returns the text that says how the route of m differs from the request. It quotes the route's hosts and path only as a whole,
// so that the values of variables in them can be hidden.
func (s *nearSearch) reason(m miss) string {
	var parts []string
	add := func(format string, values ...any) { parts = append(parts, fmt.Sprintf(format, values...)) }
	route, rule := m.route.planned.Spec, m.route.rules[0]
	if m.listener > 0 {
		add("listener %s is not %s", s.listener, alternatives(route.ServedOn()))
	}
	switch {
	case m.host == 0:
	case s.Host == "":
		add("the URL needs the host %s", alternatives(rule.Hosts))
	default:
		add("host %s is not %s", s.Host, alternatives(rule.Hosts))
	}
	if m.method > 0 {
		add("method %s is not %s", s.Method, alternatives(rule.Conditions.Methods))
	}
	switch {
	case m.path == 0:
	case m.onlyCase:
		add("path differs from %s in case, and caseInsensitive is not set", route.Path)
	case m.below:
		add("path is below %s, which does not end with /{**rest}", route.Path)
	default:
		add("path does not match %s", route.Path)
	}
	return strings.Join(parts, "; ")
}

// alternatives joins up to three names with "or", and counts the rest, as in "a or b or c or 2 more".
func alternatives[S ~string](names []S) string {
	const most = 3
	var shown []string
	for _, name := range names[:min(len(names), most)] {
		shown = append(shown, string(name))
	}
	if len(names) > most {
		shown = append(shown, fmt.Sprintf("%d more", len(names)-most))
	}
	return strings.Join(shown, " or ")
}
