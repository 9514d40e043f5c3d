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

// NearRoute is a route that almost matches a request.
type NearRoute struct {
	Route  string `json:"route" doc:"id of the route"`
	Reason string `json:"reason" doc:"what differs from the request: the listener, the host, the method or the path"`
}

const (
	maxNear = 5
	// maxNearExpressions limits the regular expressions of other hosts and listeners that one explanation evaluates.
	maxNearExpressions = 1000
)

// Each difference between a request and a route adds to their distance. A route beyond maxDistance is not near.
const (
	slip        = 1 // another case, or one wrong letter
	partlyOther = 2 // another listener, a related host, or more or fewer segments
	whollyOther = 3 // another host, method or segment
	maxDistance = 6
)

// miss describes how a route differs from a request. Each of the four distances is 0 if that part matches.
type miss struct {
	route                        *route
	listener, host, method, path int
	shared                       int  // literal segments that are equal or similar
	similar                      bool // a host or a segment counts as close to the request's, although it is not equal
	onlyCase, below              bool // the path differs only in case, or only in that the request has more segments
}

func (m miss) distance() int { return m.listener + m.host + m.method + m.path }

// isNear is false for the candidates, whose listener, host and path match.
func (m miss) isNear() bool { return m.distance() > m.method && m.distance() <= maxDistance }

func (m miss) compare(other miss) int {
	return cmp.Or(cmp.Compare(m.distance(), other.distance()), cmp.Compare(other.shared, m.shared))
}

// nearSearch compares one request with routes.
type nearSearch struct {
	*Explanation
	listener    spec.ListenerName
	segments    []string
	expressions int // evaluated so far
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

func (t *Table) usesVariables(r *route) bool {
	return r.planned.Layer == plan.LayerStatic && len(t.plan.Static.Variables()) > 0 && t.plan.Static.UsesVariables(r.planned.Key)
}

// compare compares the request with a route. Unless lenient is set, a similar name is as far away as any other.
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

func (s *nearSearch) hasHost(pattern string) bool {
	if domain, ok := strings.CutPrefix(pattern, "*"); ok {
		return strings.HasSuffix(s.Host, domain)
	}
	return s.Host == pattern
}

// resemblesHost reports whether the request's host is mistyped, or is above or below the pattern, as with www.
func (s *nearSearch) resemblesHost(pattern string) bool {
	_, aboveHost, _ := strings.Cut(s.Host, ".")
	_, abovePattern, _ := strings.Cut(pattern, ".")
	return s.Host != "" && (aboveHost == pattern || abovePattern == s.Host || isMistyped(s.Host, pattern))
}

func (s *nearSearch) matchesExpression(rule *routing.Rule) bool {
	s.expressions++
	return s.expressions <= maxNearExpressions && (rule.Regex.MatchString(s.Match) || rule.Regex.MatchString(strings.TrimSuffix(s.Match, "/")))
}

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

// isMistyped reports whether two names differ by one added or changed letter, or by two swapped ones. Names below three
// letters never do, because almost all of them would.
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

// reason quotes the route's hosts and path only as a whole, so that the values of variables in them can be hidden.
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

// alternatives joins the first names with "or".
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
