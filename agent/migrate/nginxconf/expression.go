package nginxconf

import (
	"regexp"
	"strings"

	"grapevine/gateway/routing/pathregex"
	"grapevine/gateway/spec"
)

// IsValid reports whether an expression is one of Go, within the limits of routes.
func IsValid(regex string) bool {
	return spec.Regex(regex).WithinLimits() && new(spec.Regex).UnmarshalText([]byte(regex)) == nil
}

var (
	lookaround = regexp.MustCompile(`\(\?<?[=!](?:\\.|[^()\\]|\((?:\\.|[^()\\])*\))*\)`)
	// finalLookahead matches an expression such as /\.(?!well-known).*, which excludes one word at its end.
	finalLookahead = regexp.MustCompile(`^([^()|]*)\(\?!((?:[\w/-]|\\[./-]){1,64})\)(?:\.\*\$?)?$`)
	// MatchesAnyEnd matches an expression that ends with any text.
	MatchesAnyEnd = regexp.MustCompile(`[^\\]\.\*$|\(\.\*\)$`)
	innerParts    = regexp.MustCompile(`\\.|\[\^?\]?(?:\\.|\[:\w+:\]|[^\]\\])*\]|[()|]`)
)

// Translate converts an expression of nginx to one for the whole path in the form that routes match, with the same
// groups. If that is not possible, problem says why, and the result matches more paths than the original.
func Translate(from Budget, regex string, ignoreCase bool) (_, problem string) {
	if m := finalLookahead.FindStringSubmatch(regex); m != nil {
		regex = m[1] + notBeginningWith(strings.ReplaceAll(m[2], `\`, ""))
	}
	if from.Spend(16*len(regex)) && !IsValid(regex) {
		regex, problem = lookaround.ReplaceAllString(regex, ""), "Go's regular expressions lack a feature of this one, such as lookahead; the route matches more paths than the original"
	}
	if !from.Spend(8*DirectiveWork) || !IsValid(regex) {
		return ".*", "this is not a regular expression of Go; the route matches all remaining paths"
	}
	regex = Whole(regex)
	if ignoreCase {
		regex = "(?i)" + regex
	}
	t, ok := pathregex.Translate(regex, pathregex.Bytes)
	if !ok {
		return ".*", "this expression can't be applied to paths with escapes; the route matches all remaining paths"
	}
	return t.Regex, problem
}

// notBeginningWith returns an expression for the texts that don't begin with a word.
func notBeginningWith(word string) string {
	rest := ""
	if len(word) > 1 {
		rest = "|" + regexp.QuoteMeta(word[:1]) + notBeginningWith(word[1:])
	}
	return "(?:$|[^" + regexp.QuoteMeta(word[:1]) + "]" + rest + ")"
}

// Whole returns an expression that matches a whole text if regex matches a part of it.
func Whole(regex string) string {
	depth := 0
	for _, part := range innerParts.FindAllString(regex, -1) {
		depth += map[string]int{"(": 1, ")": -1}[part]
		if part == "|" && depth == 0 {
			return ".*?(?:" + regex + ").*"
		}
	}
	regex, anchored := strings.CutPrefix(regex, "^")
	switch {
	case anchored, strings.HasPrefix(regex, ".*"), strings.HasPrefix(regex, "(.*)"):
	case strings.Contains(regex, "("): // the groups come from the first match
		regex = ".*?" + regex
	default:
		regex = ".*" + regex
	}
	switch {
	case strings.HasSuffix(regex, "$") && !strings.HasSuffix(regex, `\$`):
		return strings.TrimSuffix(regex, "$")
	case MatchesAnyEnd.MatchString(regex):
		return regex
	}
	return regex + ".*"
}
