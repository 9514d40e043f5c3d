package nginx

import (
	"cmp"
	"regexp"
	"strings"

	"grapevine/agent/migrate/nginxconf"
	"grapevine/cli/internal/importer"
	"grapevine/gateway/routing/pathregex"
	"grapevine/gateway/spec"
)

type kind int

const (
	exact    kind = iota
	prefix        // all paths that begin with the text
	segments      // the text, and all paths below it
	expression
)

// paths is a set of paths.
type paths struct {
	kind kind
	// text is a path without escapes. For an expression, it is the text with which all its paths begin.
	text    string
	regex   string // of an expression: for the whole path in the form that routes match
	matcher *regexp.Regexp
}

var allPaths = paths{kind: prefix, text: "/"}

// pathsOf returns the simplest form of the paths that a valid expression matches.
func pathsOf(regex string) paths {
	start, rest := pathregex.Start(regex)
	text, _, escaped := strings.Cut(start, "%")
	switch {
	case start == "" && rest == pathregex.Anything:
		return allPaths
	case !strings.HasPrefix(text, "/"):
		text = ""
	case !escaped && rest == pathregex.Nothing:
		return paths{kind: exact, text: text}
	case !escaped && rest == pathregex.Anything:
		return paths{kind: prefix, text: text}
	}
	return paths{kind: expression, text: text, regex: regex, matcher: spec.Regex(regex).Whole()}
}

// escape returns a path of nginx, which has no escapes, in the form that routes match.
func escape(path string) string { return importer.EscapePath(strings.ReplaceAll(path, "%", "%25")) }

// matches reports whether a path is in the set. It counts its work for from.
func (p paths) matches(from *directive, path string) bool {
	rest, begins := strings.CutPrefix(path, p.text)
	switch {
	case !begins:
		return false
	case p.kind == expression:
		return from.Spend(len(p.regex)+len(path)) && p.matcher.MatchString(escape(path))
	}
	return rest == "" || p.kind == prefix || p.kind == segments && rest[0] == '/'
}

// covers reports whether all paths of other are known to be in the set.
func (p paths) covers(from *directive, other paths) bool {
	switch {
	case other.kind == exact:
		return p.matches(from, other.text)
	case p.kind == prefix:
		return p.text == "/" || strings.HasPrefix(other.text, p.text)
	}
	return p.kind == other.kind && p.text == other.text && p.regex == other.regex
}

// overlaps reports whether the sets may have a path in common.
func (p paths) overlaps(from *directive, other paths) bool {
	switch {
	case other.kind == exact:
		return p.matches(from, other.text)
	case p.kind == exact:
		return other.matches(from, p.text)
	}
	return strings.HasPrefix(p.text, other.text) || strings.HasPrefix(other.text, p.text)
}

// intersect returns the paths that two overlapping sets have in common. empty is true if there are none after all, and
// ok is false if no expression describes them.
func (p paths) intersect(from *directive, other paths) (both paths, empty, ok bool) {
	switch {
	case other.covers(from, p):
		return p, false, true
	case p.covers(from, other):
		return other, false, true
	case p.kind == prefix && other.kind == expression:
		return other.below(from, p.text)
	case p.kind == expression && other.kind == prefix:
		return p.below(from, other.text)
	}
	return paths{}, false, false
}

// template returns the path of a route for the set, or "" if it needs an expression. For a prefix such as /a/, the
// template also matches /a; see site.separateSlashes.
func (p paths) template() spec.Path {
	text := escape(p.text)
	switch {
	case p.kind == expression, p.kind == prefix && !strings.HasSuffix(text, "/"), strings.Contains(text, ";"):
		return ""
	case p.kind != exact:
		text = strings.TrimSuffix(text, "/") + "/{**rest}"
	}
	if _, err := spec.ParseTemplate(text); err != nil {
		return ""
	}
	return spec.Path(text)
}

// restrict makes a route match the set.
func (p paths) restrict(r *spec.Route) {
	r.Path, r.PathRegex, r.ExactPath = p.template(), "", p.kind == exact
	if r.Path != "" {
		return
	}
	r.PathRegex = spec.Regex(cmp.Or(p.regex, pathregex.QuotePath(escape(p.text))+map[kind]string{prefix: ".*", segments: "(?:/.*)?"}[p.kind]))
	r.ExactPath = !nginxconf.MatchesAnyEnd.MatchString(string(r.PathRegex)) || strings.Contains(p.regex, "$") || strings.Contains(p.regex, `\z`)
}
