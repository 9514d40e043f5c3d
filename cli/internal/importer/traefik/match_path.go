package traefik

import (
	"maps"
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"

	"grapevine/cli/internal/importer"
	"grapevine/cli/internal/importer/source"
	"grapevine/gateway/routing/pathregex"
	"grapevine/gateway/spec"
)

// literalPath is a Path or PathPrefix without variables. A prefix can end within a segment: /api matches /apis.
type literalPath struct {
	text   string
	prefix bool
}

func (p literalPath) covers(other literalPath) bool {
	return p == other || p.prefix && strings.HasPrefix(other.text, p.text)
}

var anyPath = literalPath{"/", true}

// matchPaths converts the matchers of a path, which must all hold. It returns false if they can't.
func (r *route) matchPaths(rule *source.Node, matchers []matcher) (possible bool) {
	wanted := anyPath
	var excluded []literalPath
	var patterns []matcher
	for _, m := range matchers {
		switch p := (literalPath{importer.EscapePath(m.args[0]), m.name == "pathprefix"}); {
		case m.name == "pathregexp", r.syntax != "v3" && variable.MatchString(m.args[0]):
			patterns = append(patterns, m)
		case m.negated:
			excluded = append(excluded, p)
		case wanted.covers(p):
			wanted = p
		case !p.covers(wanted):
			return false
		}
	}
	if len(patterns) == 1 && !patterns[0].negated && wanted == anyPath && excluded == nil {
		r.matchPattern(rule, patterns[0])
		return true
	}
	if patterns != nil {
		r.Deny(rule, "a pattern for the path can't be negated or combined with other paths; the route matches more requests than the router")
	}
	positive := slices.IndexFunc(patterns, func(m matcher) bool { return !m.negated })
	if positive >= 0 && wanted == anyPath && !slices.Contains(excluded, anyPath) { // the literals would close the whole site
		r.matchPattern(rule, patterns[positive])
		return true
	}
	return r.matchLiterals(wanted, excluded)
}

func (r *route) matchLiterals(wanted literalPath, excluded []literalPath) (possible bool) {
	var rests []literalPath
	for _, p := range excluded {
		if p.covers(wanted) {
			return false
		}
		if wanted.covers(p) {
			rests = append(rests, literalPath{p.text[len(wanted.text):], p.prefix})
		}
	}
	r.start = wanted.text
	switch quoted := pathregex.QuotePath(wanted.text); {
	case wanted == anyPath && rests == nil:
		r.Path = importer.AllPaths
	case wanted.prefix:
		r.PathRegex = spec.Regex(quoted + allExcept(rests))
	case strings.HasSuffix(wanted.text, "/") || strings.Contains(wanted.text, ";") || r.Path.UnmarshalText([]byte(wanted.text)) != nil:
		r.PathRegex = spec.Regex(quoted)
	}
	r.ExactPath = r.Path != importer.AllPaths && (!wanted.prefix || rests != nil || strings.HasSuffix(wanted.text, "/"))
	return true
}

// allExcept returns an expression for all texts that the excluded paths don't match. Go's expressions have no negative
// lookahead, so it lists each position at which a text can differ from them. The empty prefix must not be excluded.
func allExcept(excluded []literalPath) string {
	optional := "?"
	rests := map[string][]literalPath{} // by their first character
	for _, p := range excluded {
		if p.text == "" {
			optional = ""
		} else {
			rests[p.text[:1]] = append(rests[p.text[:1]], literalPath{p.text[1:], p.prefix})
		}
	}
	if len(excluded) == 0 {
		return ".*"
	}
	if len(rests) == 0 {
		return ".+"
	}
	firsts := slices.Sorted(maps.Keys(rests))
	regex := "[^" + strings.ReplaceAll(strings.Join(firsts, ""), "-", `\-`) + "].*"
	for _, first := range firsts {
		if !slices.Contains(rests[first], literalPath{"", true}) {
			regex += "|" + regexp.QuoteMeta(first) + allExcept(rests[first])
		}
	}
	return "(?:" + regex + ")" + optional
}

// matchPattern converts PathRegexp, or a template of the syntax v2.
func (r *route) matchPattern(rule *source.Node, m matcher) {
	regex := m.args[0]
	if m.name != "pathregexp" {
		regex = "^" + templateRegex(regex, "[^/]+", regexp.QuoteMeta)
	}
	if m.name == "path" {
		regex += "$"
	}
	re, err := syntax.Parse(regex, syntax.Perl)
	if err != nil {
		rule.Fail("%v", err)
		return
	}
	parts, begins, ends := withoutAnchors(re)
	whole := regex
	if !begins || !ends { // Traefik searches for the expression
		whole = ".*(?:" + regex + ").*"
	}
	translated, ok := r.translate(whole)
	if !ok {
		r.Deny(rule, "this expression can't be applied to paths with escapes; the route matches more requests than the router")
		return
	}
	r.PathRegex, r.ExactPath = spec.Regex(translated.Regex), true
	if begins && len(parts) > 0 && parts[0].Op == syntax.OpLiteral && parts[0].Flags&syntax.FoldCase == 0 {
		r.start = importer.EscapePath(strings.ReplaceAll(string(parts[0].Rune), "%", "%25"))
	}
}

// translate converts an expression for the decoded path.
func (r *route) translate(regex string) (pathregex.Translation, bool) {
	t, ok := pathregex.Translate(regex, pathregex.Runes)
	r.needsUTF8 = r.needsUTF8 || ok && t.NeedsUTF8
	return t, ok
}
