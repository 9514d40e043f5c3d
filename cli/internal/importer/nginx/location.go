package nginx

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"grapevine/agent/migrate/nginxconf"
	"grapevine/cli/internal/importer"
)

// location is a set of paths, and the block that serves them.
type location struct {
	*scope
	paths
	written   string // the path or the expression in the file
	groups    string // of a location with an expression: its translation, which has the groups
	stops     bool   // the modifier ^~
	addsSlash bool   // nginx redirects /a to /a/ if the location /a/ forwards requests
	problem   string // why its routes are closed
}

// flatten returns the locations within a prefix location, and then that location, so that the first one that matches a
// path is the one that nginx chooses. nginx prefers an exact location. Else it continues in the longest prefix, and then
// tries the expressions in their order, unless that prefix has ^~. outer are the expressions of the levels above.
func (c *converter) flatten(s *server, in location, outer []location) (all []location) {
	exacts, prefixes, expressions := c.children(s, in)
	all = exacts
	// Most prefixes can follow the expressions. The others come first, each with its own part of the expressions.
	var first []string
	for _, p := range prefixes {
		if p.stops || p.own["location"] != nil {
			first = append(first, p.text)
		}
	}
	var last []location
	for _, p := range prefixes {
		switch {
		case p.stops:
			all = append(all, c.flatten(s, p, outer)...)
		case !p.Spend(len(first)):
		case slices.ContainsFunc(first, func(text string) bool { return strings.HasPrefix(p.text, text) }):
			all = append(all, c.flatten(s, p, slices.Concat(expressions, outer))...)
		default:
			last = append(last, p)
		}
	}
	for _, e := range slices.Concat(expressions, outer) {
		if !in.Spend(directiveWork/4) || !in.overlaps(e.directive, e.paths) {
			continue
		}
		both, empty, ok := e.intersect(e.directive, in.paths)
		if !ok {
			both, e.problem = in.paths, "this expression can't be combined with the location "+in.text+"; the route matches all its remaining paths"
		}
		if !empty {
			e.paths = both
			all = append(all, e)
		}
	}
	return append(append(all, last...), in)
}

// children returns the locations directly in a block. The longest prefix comes first.
func (c *converter) children(s *server, parent location) (exacts, prefixes, expressions []location) {
	for _, d := range parent.own["location"] {
		m := modifier.FindStringSubmatch(strings.Join(d.args, " "))
		l := location{scope: c.newScope(d, parent.scope), paths: paths{kind: prefix, text: m[2]}, written: m[2], stops: m[1] == "^~"}
		switch {
		case len(d.args) == 2 && m[1] != d.args[0], l.text == "":
			d.Fail("must have a path, after one of the modifiers =, ^~, ~ and ~* or none")
		case strings.HasPrefix(m[1], "~"):
			expressions = append(expressions, c.withExpression(s, l, m[1] == "~*")...)
		case l.text[0] == '@':
			importer.Put(&s.named, l.text, l)
		case l.text[0] != '/':
			c.Omit(d.Node, "no request of a client matches this location")
		case !strings.HasPrefix(l.text, parent.text):
			d.Fail("is outside the path of the location around it")
		case m[1] == "=":
			l.kind = exact
			exacts = append(exacts, l)
			if l.own["location"] != nil {
				d.Fail("an exact location can't contain others")
			}
		default:
			prefixes = append(prefixes, l)
		}
	}
	seen := map[string]*directive{}
	for _, l := range slices.Concat(exacts, prefixes) {
		if other := seen[l.text]; other != nil && (l.kind == exact || !strings.HasPrefix(other.args[0], "=")) {
			l.Fail("occurs twice; first in line %d", other.Line)
		}
		seen[l.text] = l.directive
	}
	for _, l := range slices.Concat(exacts, prefixes) {
		if short, ok := strings.CutSuffix(l.text, "/"); ok && short != "" && seen[short] == nil && l.pass() != nil {
			if i := slices.IndexFunc(exacts, func(e location) bool { return e.text == l.text }); l.Spend(len(exacts)) && i >= 0 {
				l = exacts[i] // its headers apply
			}
			l.paths, l.addsSlash = paths{kind: exact, text: short}, true
			exacts, seen[short] = append(exacts, l), l.directive
		}
	}
	slices.SortStableFunc(prefixes, func(a, b location) int { return len(b.text) - len(a.text) })
	return exacts, prefixes, expressions
}

var modifier = regexp.MustCompile(`(?s)^(=|\^~|~\*|~)? ?(.*)$`)

// withExpression returns the locations within a location with a regular expression, and then that location.
func (c *converter) withExpression(s *server, l location, ignoreCase bool) []location {
	l.groups, l.problem = nginxconf.Translate(l.directive, l.written, ignoreCase)
	l.paths = pathsOf(l.groups)
	if l.own["location"] == nil {
		return []location{l}
	}
	exacts, prefixes, inner := c.children(s, location{scope: l.scope, paths: allPaths})
	var all []location
	for _, e := range inner {
		if !l.overlaps(e.directive, e.paths) {
			continue
		}
		both, empty, ok := l.intersect(e.directive, e.paths)
		if !ok {
			l.problem = "the locations within this regular expression are not converted"
		} else if !empty {
			e.paths, e.problem = both, cmp.Or(l.problem, e.problem)
			all = append(all, e)
		}
	}
	if exacts != nil || prefixes != nil {
		l.problem = "the locations within this regular expression are not converted"
	}
	return append(all, l)
}

// find returns the location that serves a path.
func (s *server) find(path string) location {
	s.Spend(len(s.locations))
	for i := range s.locations {
		if l := &s.locations[i]; l.matches(l.directive, path) {
			return *l
		}
	}
	return s.locations[len(s.locations)-1]
}

// script returns the directives of the rewrite module that run in a location. The directives of the server have run before.
func (l location) script() []*directive {
	if l.Name == "server" {
		return nil
	}
	return l.own["return"]
}
