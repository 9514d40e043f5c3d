package nginx

import (
	"regexp"
	"slices"
	"strings"

	"grapevine/cli/importer"
	"grapevine/gateway/spec"
	"grapevine/internal/pathregex"
)

type kind int

const (
	exact        kind = iota
	withoutSlash      // nginx redirects /a to /a/ if the location /a/ has proxy_pass
	prefix
	expression
)

// location is a set of paths, and the block that serves them.
type location struct {
	*scope
	kind    kind
	text    string
	stops   bool   // the modifier ^~
	only    string // if set, the routes are only for this path
	isGuard bool   // nginx chooses another location, so the route responds with 404
	regex   string // of an expression: for the whole path
	problem string // why its routes are closed
}

// locations returns the locations of a server, so that the first one that matches a path is the one that nginx chooses.
func (c *converter) locations(server *scope) []location {
	return c.flatten(location{scope: server, kind: prefix, text: "/"}, nil)
}

// flatten returns the locations within a prefix location, and then that location. nginx prefers an exact location. Else
// it continues in the longest prefix, and then tries the expressions in their order, unless that prefix has ^~. outer are
// the expressions of the levels above.
func (c *converter) flatten(in location, outer []location) (all []location) {
	exacts, prefixes, expressions := c.children(in.scope)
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
		case !p.Spend(len(first) * len(p.text)):
		case p.stops:
			all = append(all, c.flatten(p, outer)...)
		case slices.ContainsFunc(first, func(text string) bool { return strings.HasPrefix(p.text, text) }):
			all = append(all, c.flatten(p, slices.Concat(expressions, outer))...)
		default:
			last = append(last, p)
		}
	}
	for _, e := range slices.Concat(expressions, outer) {
		if e, ok := e.below(in.text); ok {
			all = append(all, e)
		}
	}
	all = append(append(all, last...), in)
	if i := slices.IndexFunc(all, func(l location) bool { return l.kind == prefix && l.text == in.text }); i >= 0 {
		return all[:i+1] // no request gets further
	}
	return all
}

// children returns the locations directly in a block. The longest prefix comes first.
func (c *converter) children(parent *scope) (exacts, prefixes, expressions []location) {
	seen := map[string]*directive{}
	for _, d := range parent.own["location"] {
		l := location{scope: c.newScope(d, parent), kind: prefix}
		m := modifier.FindStringSubmatch(strings.Join(d.args, " "))
		switch l.text, l.stops = m[2], m[1] == "^~"; {
		case len(d.args) == 2 && m[1] != d.args[0], l.text == "":
			d.Fail("must have a path, after one of the modifiers =, ^~, ~ and ~* or none")
		case strings.HasPrefix(m[1], "~"):
			expressions = append(expressions, l.asExpression(m[1] == "~*"))
		case l.text[0] != '/':
			c.Omit(d.Node, "no request of a client matches this location")
		case parent.Name == "location" && !strings.HasPrefix(l.text, modifier.FindStringSubmatch(strings.Join(parent.args, " "))[2]):
			d.Fail("is outside the path of the location around it")
		case m[1] == "=":
			l.kind = exact
			if exacts = append(exacts, l); l.own["location"] != nil {
				d.Fail("an exact location can't contain others")
			}
		default:
			prefixes = append(prefixes, l)
		}
	}
	for _, l := range slices.Concat(exacts, prefixes) {
		if other := seen[l.text]; other != nil && (l.kind == exact || !strings.HasPrefix(other.args[0], "=")) {
			l.Fail("occurs twice; first in line %d", other.Line)
		}
		seen[l.text] = l.directive
	}
	for _, l := range slices.Concat(exacts, prefixes) {
		if short, ok := strings.CutSuffix(l.text, "/"); ok && short != "" && seen[short] == nil && l.own["proxy_pass"] != nil {
			exacts, seen[short] = append(exacts, location{scope: l.scope, kind: withoutSlash, text: short}), l.directive
		}
	}
	slices.SortStableFunc(prefixes, func(a, b location) int { return len(b.text) - len(a.text) })
	return exacts, prefixes, expressions
}

var modifier = regexp.MustCompile(`(?s)^(=|\^~|~\*|~)? ?(.*)$`)

// escape returns a path of nginx, which has no escapes, in the form that routes match.
func escape(path string) string { return importer.EscapePath(strings.ReplaceAll(path, "%", "%25")) }

func quote(path string) spec.Regex { return spec.Regex(pathregex.QuotePath(escape(path))) }

// paths returns the path or the pathRegex of a route. Prefixes of nginx are not whole segments, so most need the latter.
func (l location) paths() (spec.Path, spec.Regex) {
	quoted := quote(l.text)
	switch {
	case l.only != "":
		return "", quote(l.only)
	case l.kind == expression:
		return "", spec.Regex(l.regex)
	case l.kind != prefix:
		return "", quoted
	case l.text == "/":
		return l.template(), ""
	}
	return "", quoted + ".*"
}

// template returns the template for all paths below a prefix, or "" if there is none.
func (l location) template() (path spec.Path) {
	if l.kind != prefix || l.only != "" || path.UnmarshalText([]byte(strings.TrimSuffix(escape(l.text), "/")+"/{**rest}")) != nil {
		return ""
	}
	return path
}

// index returns the position of the first location that matches a path, or -1.
func index(all []location, path string) int {
	return slices.IndexFunc(all, func(l location) bool {
		return l.Spend(1+len(l.regex)*directiveWork/8) && l.matches(path) || l.kind == prefix && l.text == "/"
	})
}

// find returns the location that serves a path.
func (s *server) find(path string) location { return s.locations[index(s.locations, path)] }

func (l location) matches(path string) bool {
	switch l.kind {
	case expression:
		return spec.Regex(l.regex).Whole().MatchString(escape(path))
	case prefix:
		return strings.HasPrefix(path, l.text)
	}
	return path == l.text
}
