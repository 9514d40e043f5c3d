package spec

import (
	"cmp"
	"slices"
	"strings"
)

// Covers reports whether the grant includes a route id in lower case, and the path and hosts of its instance. An empty
// list of routes or paths includes all.
func (g Grant) Covers(routeID string, i *Instance) bool {
	return g.CoversRoute(routeID) && g.CoversPath(i.Path.Template()) && g.CoversHosts(i.Hosts...)
}

// CoversRoute reports whether the grant includes a route id in lower case.
func (g Grant) CoversRoute(id string) bool {
	return len(g.Routes) == 0 || slices.ContainsFunc(g.Routes, func(pattern string) bool {
		start, open := strings.CutSuffix(pattern, "*")
		return strings.EqualFold(pattern, id) || open && strings.HasPrefix(id, strings.ToLower(start))
	})
}

// CoversPath reports whether the grant includes all paths that a template matches.
func (g Grant) CoversPath(t Template) bool {
	return len(g.Paths) == 0 || slices.ContainsFunc(g.Paths, func(pattern string) bool { return coversPath(pattern, t) })
}

// CoversHosts reports whether all wanted hosts are granted. A grant with hosts doesn't include an announcement without
// any, which would get requests for other hosts.
func (g Grant) CoversHosts(wanted ...Host) bool {
	for _, host := range wanted {
		if !slices.ContainsFunc(g.Hosts, func(pattern Host) bool {
			domain, wildcard := pattern.Wildcard()
			return pattern == host || wildcard && strings.HasSuffix(string(host), "."+domain)
		}) {
			return false
		}
	}
	return len(wanted) > 0 || len(g.Hosts) == 0
}

// coversPath reports whether everything that a template matches is below a pattern such as /warehouse/**.
// Without /** only the same template matches. Only /** includes parameters, because they may match any segment.
func coversPath(pattern string, t Template) bool {
	start, below := strings.CutSuffix(pattern, "/**")
	want, err := ParseTemplate(cmp.Or(start, "/"))
	if err != nil || len(t.Segments) < len(want.Segments) || !below && len(t.Segments) != len(want.Segments) {
		return false
	}
	for i, segment := range want.Segments {
		if got := t.Segments[i]; got.Kind != segment.Kind || got.Kind == Literal && got.Text != segment.Text {
			return false
		}
	}
	return true
}
