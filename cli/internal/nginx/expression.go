package nginx

import (
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"
	"unicode"

	"grapevine/cli/importer"
	"grapevine/gateway/spec"
	"grapevine/internal/pathregex"
)

func isValid(regex string) bool {
	return spec.Regex(regex).WithinLimits() && new(spec.Regex).UnmarshalText([]byte(regex)) == nil
}

var (
	lookaround = regexp.MustCompile(`\(\?<?[=!](?:\\.|[^()\\]|\((?:\\.|[^()\\])*\))*\)`)
	// finalLookahead matches an expression such as /\.(?!well-known).*, which excludes one word at its end.
	finalLookahead = regexp.MustCompile(`^([^()|]*)\(\?!((?:[\w/-]|\\[./-]){1,64})\)(?:\.\*\$?)?$`)
	matchesAnyEnd  = regexp.MustCompile(`[^\\]\.\*$|\(\.\*\)$`)
	innerParts     = regexp.MustCompile(`\\.|\[\^?\]?(?:\\.|\[:\w+:\]|[^\]\\])*\]|[()|]`)
)

// translate converts an expression of nginx to one for the whole path in the form that routes match, with the same
// groups. If that is not possible, problem says why, and the result matches more paths than the original.
func translate(from *directive, regex string, ignoreCase bool) (_, problem string) {
	if m := finalLookahead.FindStringSubmatch(regex); m != nil {
		regex = m[1] + notBeginningWith(strings.ReplaceAll(m[2], `\`, ""))
	}
	if from.Spend(16*len(regex)) && !isValid(regex) {
		regex, problem = lookaround.ReplaceAllString(regex, ""), "Go's regular expressions lack a feature of this one, such as lookahead; the route matches more paths than the original"
	}
	if !from.Spend(routeWork) || !isValid(regex) {
		return ".*", "this is not a regular expression of Go; the route matches all remaining paths"
	}
	regex = whole(regex)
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

// whole returns an expression that matches a whole text if regex matches a part of it.
func whole(regex string) string {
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
	case strings.Contains(regex, "("): // the groups are those of the first match
		regex = ".*?" + regex
	default:
		regex = ".*" + regex
	}
	switch {
	case strings.HasSuffix(regex, "$") && !strings.HasSuffix(regex, `\$`):
		return strings.TrimSuffix(regex, "$")
	case matchesAnyEnd.MatchString(regex):
		return regex
	}
	return regex + ".*"
}

func inClass(class *syntax.Regexp, r rune) bool {
	for bounds := range slices.Chunk(class.Rune, 2) {
		if bounds[0] <= r && r <= bounds[1] {
			return true
		}
	}
	return false
}

// below limits an expression to the paths that begin with start. The results are those of intersect.
func (p paths) below(from *directive, start string) (both paths, empty, ok bool) {
	parsed, _ := syntax.Parse(p.regex, syntax.Perl) // translate has checked it
	d := derivation{rests: [][]*syntax.Regexp{{parsed.Simplify()}}}
	for i, r := range escape(start) {
		rests := d.rests
		d.rests, d.seen = nil, map[string]bool{}
		for _, rest := range rests {
			d.consume(rest, r, i == 0)
		}
	}
	var texts []string
	for _, rest := range d.rests {
		texts = append(texts, textOf(rest))
	}
	regex := pathregex.QuotePath(escape(start)) + "(?:" + strings.Join(importer.Unique(texts), "|") + ")"
	switch {
	case !from.Spend(routeWork + d.steps*directiveWork), d.steps <= maxSteps && texts == nil:
		return paths{}, true, true
	case d.steps > maxSteps || !isValid(regex):
		return paths{}, false, false
	}
	return pathsOf(regex), false, true
}

// derivation computes what remains of an expression after some characters (Antimirov's partial derivatives).
type derivation struct {
	rests [][]*syntax.Regexp // alternatives, each a sequence
	seen  map[string]bool
	steps int
}

const maxSteps = 5000

func textOf(sequence []*syntax.Regexp) string {
	return (&syntax.Regexp{Op: syntax.OpConcat, Sub: sequence}).String()
}

// consume adds what remains of a sequence after the character r.
func (d *derivation) consume(sequence []*syntax.Regexp, r rune, atStart bool) {
	if d.steps++; d.steps > maxSteps || len(sequence) == 0 {
		return
	}
	head, tail := sequence[0], sequence[1:]
	instead := func(parts ...*syntax.Regexp) { d.consume(slices.Concat(parts, tail), r, atStart) }
	keep := func(parts ...*syntax.Regexp) {
		rest := slices.Concat(parts, tail)
		if text := textOf(rest); !d.seen[text] {
			d.seen[text], d.rests = true, append(d.rests, rest)
		}
	}
	switch head.Op {
	case syntax.OpLiteral:
		switch first := head.Rune[0]; {
		case first != r && (head.Flags&syntax.FoldCase == 0 || unicode.ToLower(first) != unicode.ToLower(r)):
		case len(head.Rune) == 1:
			keep()
		default:
			keep(&syntax.Regexp{Op: syntax.OpLiteral, Flags: head.Flags, Rune: head.Rune[1:]})
		}
	case syntax.OpCharClass:
		if inClass(head, r) {
			keep()
		}
	case syntax.OpAnyChar, syntax.OpAnyCharNotNL:
		keep()
	case syntax.OpConcat, syntax.OpCapture, syntax.OpEmptyMatch:
		instead(head.Sub...)
	case syntax.OpAlternate:
		for _, sub := range head.Sub {
			instead(sub)
		}
	case syntax.OpQuest:
		instead(head.Sub[0])
		instead()
	case syntax.OpStar:
		instead(head.Sub[0], head)
		instead()
	case syntax.OpPlus:
		instead(head.Sub[0], &syntax.Regexp{Op: syntax.OpStar, Sub: head.Sub})
	case syntax.OpBeginText, syntax.OpBeginLine:
		if atStart {
			instead()
		}
	case syntax.OpEndText, syntax.OpEndLine, syntax.OpNoMatch:
	default: // \b and \B depend on the previous character
		d.steps = maxSteps + 1
	}
}
