package yarp

import (
	"regexp"
	"slices"
	"strings"

	"grapevine/cli/internal/importer"
	"grapevine/cli/internal/importer/source"
	"grapevine/gateway/spec"
)

// match converts the conditions and the order of a route, and returns the template of its path.
func (c *converter) match(r *importer.Route, route *source.Node) template {
	n := route.Get("Match")
	for _, host := range n.Get("Hosts").List() {
		r.Hosts = append(r.Hosts, convertHost(r, host, host.Text()))
	}
	for _, method := range n.Get("Methods").List() {
		r.Methods = append(r.Methods, spec.Method(strings.ToUpper(method.Text())))
	}
	headers, query := n.Get("Headers").All(), n.Get("QueryParameters").All()
	r.Headers, r.Query = conditions(r, headers, true), conditions(r, query, false)
	path := matchPath(r, n.Get("Path"))
	c.ranks[r] = rank{route.Get("Order").Int(0), path.precedence(), []int{min(len(r.Methods), 1), min(len(r.Hosts), 1), len(headers), len(query)}}
	r.Hosts = nilIfAny(r.Hosts)
	c.allowedHosts(r)
	return path
}

func matchPath(r *importer.Route, n *source.Node) template {
	text := n.Text()
	if text == "" {
		if r.Hosts == nil {
			r.Deny(r.From, "it has neither Match.Path nor Match.Hosts")
		}
		text = "{**catchall}"
	}
	t, err := parseTemplate(text)
	if err != nil {
		n.Fail("%v", err)
	}
	for _, p := range t.parameters() {
		if _, exact := p.regex(); !exact {
			r.Deny(n, "the constraint %q can't be converted; add it to pathRegex", p.constraint)
		}
	}
	r.CaseInsensitive = true
	if r.Path = t.path(); r.Path == "" {
		r.PathRegex = spec.Regex(t.regex())
	}
	return t
}

var hostAndPort = regexp.MustCompile(`^(.*):(\d+|\*)$`)

func convertHost(r *importer.Route, n *source.Node, text string) spec.Host {
	if parts := hostAndPort.FindStringSubmatch(text); parts != nil {
		if text = parts[1]; parts[2] != "*" {
			r.Deny(n, "routes can't be limited to a port")
		}
	}
	return spec.Host(strings.ToLower(strings.TrimSpace(text)))
}

// nilIfAny returns nil if one of the hosts matches all names.
func nilIfAny(hosts []spec.Host) []spec.Host {
	if slices.Contains(hosts, "*") {
		return nil
	}
	return hosts
}

// allowedHosts limits a route to the hosts that ASP.NET Core accepts for the whole program.
func (c *converter) allowedHosts(r *importer.Route) {
	n := c.root.Get("AllowedHosts")
	var allowed []spec.Host
	for _, item := range n.List() {
		for _, text := range strings.FieldsFunc(item.Text(), func(r rune) bool { return r == ';' }) {
			allowed = append(allowed, convertHost(r, n, text))
		}
	}
	if both := importer.Intersect(r.Hosts, nilIfAny(allowed), importer.CoversHost); both != nil && len(both) == 0 {
		r.Deny(n, "none of its hosts is allowed")
	} else {
		r.Hosts = both
	}
}

// maxAbsent limits the conditions NotExists of a route, because each doubles the result of withEmptyHeaders.
const maxAbsent = 4

// withEmptyHeaders returns the route, and copies for requests in which headers that must not exist are empty. YARP counts
// those as absent, so they must not get past the route to a more open one.
func (c *converter) withEmptyHeaders(r *importer.Route) []*importer.Route {
	all := []*importer.Route{r}
	for i, m := range r.Headers {
		if m.Present == nil {
			continue
		}
		for _, original := range all {
			twin := *original
			twin.ID = c.ID("routes", r.ID+"-empty")
			twin.Headers = slices.Clone(original.Headers)
			twin.Headers[i] = spec.Match{Name: m.Name, Regex: "^$"}
			c.ranks[&twin] = c.ranks[r]
			c.Note(r.From, "route %s is a copy of %s, because NotExists also matches an empty header; change them together", twin.ID, r.ID)
			all = append(all, &twin)
		}
	}
	return all
}

func conditions(r *importer.Route, list []*source.Node, isHeader bool) (matches []spec.Match) {
	absent := 0
	for _, n := range list {
		m, ok := condition(n, isHeader)
		if m.Present != nil {
			absent++
		}
		if ok && (m.Present == nil || absent <= maxAbsent) {
			matches = append(matches, m)
		} else {
			r.Deny(n, "this condition has no counterpart")
		}
	}
	return matches
}

func condition(n *source.Node, isHeader bool) (m spec.Match, ok bool) {
	m.Name = n.Get("Name").Text()
	var values []string
	for _, value := range n.Get("Values").All() {
		values = append(values, regexp.QuoteMeta(value.Text()))
	}
	oneOf := "(?i:" + strings.Join(values, "|") + ")"
	if n.Get("IsCaseSensitive").Bool(false) {
		oneOf = "(?:" + strings.Join(values, "|") + ")"
	}
	// YARP compares each element of a header, without its quotes.
	before, after := "(?s)", ""
	if strings.EqualFold(m.Name, "Cookie") && isHeader {
		before, after = `(.*; *)?"?`, `"?(;.*)?`
	} else if isHeader {
		before, after = `(.*, *)?"?`, `"?(,.*)?`
	}
	switch strings.ToLower(n.Get("Mode").Text()) {
	case "exists":
		return spec.Match{Name: m.Name, Regex: "(?s).+"}, true
	case "notexists":
		return spec.Match{Name: m.Name, Present: new(false)}, true
	case "", "exact", "exactheader":
		m.Regex = spec.Regex(before + oneOf + after)
	case "prefix", "headerprefix":
		m.Regex = spec.Regex(before + oneOf + ".*")
	case "contains":
		m.Regex = spec.Regex("(?s).*" + oneOf + ".*")
	}
	return m, m.Regex != "" && values != nil
}

// matchAllDigits widens \d, which in .NET matches the digits of all scripts. Otherwise a path with such a digit would
// get past a protected route to a more open one. It matches other characters of those scripts too.
func matchAllDigits(r *importer.Route) {
	widen := func(regex *spec.Regex) {
		*regex = spec.Regex(strings.ReplaceAll(string(*regex), `\d`, `(?:\d|%D.%..|%E.%..%..)`))
	}
	widen(&r.PathRegex)
	if r.Rewrite != nil {
		widen(&r.Rewrite.Regex)
	}
}
