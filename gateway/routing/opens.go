package routing

import (
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"

	"grapevine/gateway/routing/pathregex"
	"grapevine/gateway/spec"
)

// This file compares rules with a guard, a rule that restricts access. A rule "opens" the guard if it may take requests away from it.
// For example, /admin/health opens a guard for everything below /admin, because the more specific path is tried first.

// Opens reports whether r may get requests that guard would get without it, because r is tried first. Conditions are
// ignored, and a regular expression is assumed to match every path below its literal beginning.
func (r *Rule) Opens(guard *Rule) bool {
	// This is only faster than the loop below, which matters for a check of all routes.
	if r.Order > guard.Order || (r.Order == guard.Order && len(r.Hosts) == 0 && len(guard.Hosts) > 0) {
		return false
	}
	if !r.Outline().Overlaps(guard.Outline()) || !r.Conditions.sharesListener(guard.Conditions) && !guard.reserves() {
		return false
	}
	guarded := candidates(guard)
	for _, c := range candidates(r) {
		for _, d := range guarded {
			if (c.host.covers(d.host) || d.host.covers(c.host)) && c.compare(d) < 0 {
				return true
			}
		}
	}
	return false
}

// Shields reports whether r matches all requests of the rule other, and is tried before guard. Then guard would not get these requests
// even if other didn't exist.
func (r *Rule) Shields(other, guard *Rule) bool {
	if !r.covers(other) || !other.Conditions.implies(r.Conditions) {
		return false
	}
	for _, wanted := range candidates(other) {
		if !slices.ContainsFunc(candidates(r), func(c *candidate) bool {
			return c.host.covers(wanted.host) && !slices.ContainsFunc(candidates(guard), func(d *candidate) bool { return c.compare(d) > 0 })
		}) {
			return false
		}
	}
	return true
}

// Outline returns a template that matches at least the paths of the rule, if case is ignored. For a regular expression, that is its
// complete leading literal segments and a catch-all: /api/v[0-9]+ yields everything below /api.
func (r *Rule) Outline() spec.Template {
	if r.Regex == nil {
		return r.Path
	}
	var t spec.Template
	// The last segment of the prefix may be incomplete.
	if segments := strings.Split(r.prefix, "/"); len(segments) > 2 {
		for _, text := range segments[1 : len(segments)-1] {
			t.Segments = append(t.Segments, spec.Segment{Kind: spec.Literal, Text: text})
		}
	}
	t.Segments = append(t.Segments, spec.Segment{Kind: spec.CatchAll})
	return t
}

// SharesPath reports whether some path may match both rules. For regular expressions, it is more exact than their outlines.
func (r *Rule) SharesPath(other *Rule) bool {
	if !r.Outline().Overlaps(other.Outline()) {
		return false
	}
	return (r.Regex == nil && other.Regex == nil) || pathregex.Overlap(r.expression(), other.expression())
}

// expression returns a regular expression that matches at least the paths of the rule.
func (r *Rule) expression() string {
	if r.Regex != nil {
		return r.Regex.String()
	}
	text := "(?i)"
	for _, segment := range r.Path.Segments {
		switch segment.Kind {
		case spec.Parameter:
			text += "/[^/]+"
		case spec.CatchAll:
			text += "(/.*)?"
		default:
			text += "/" + regexp.QuoteMeta(segment.Text)
		}
	}
	return text + "/?"
}

// literalPrefix returns the text with which every match begins, if case is ignored. Regexp.LiteralPrefix doesn't look
// beyond an anchor.
func literalPrefix(re *regexp.Regexp) string {
	parsed, err := syntax.Parse(re.String(), syntax.Perl)
	if err != nil {
		return ""
	}
	var prefix []rune
	var read func(*syntax.Regexp) (whole bool)
	read = func(part *syntax.Regexp) bool {
		switch part.Op {
		case syntax.OpLiteral:
			for _, c := range part.Rune {
				if c <= ' ' || c > '~' { // it may be a byte of a pattern, or have a case that only Unicode knows
					return false
				}
				prefix = append(prefix, c)
			}
			return true
		case syntax.OpConcat, syntax.OpCapture:
			return !slices.ContainsFunc(part.Sub, func(sub *syntax.Regexp) bool { return !read(sub) })
		default:
			return part.Op == syntax.OpBeginText
		}
	}
	read(parsed)
	return string(prefix)
}
