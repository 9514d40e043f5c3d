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

var lookaround = regexp.MustCompile(`\(\?<?[=!](?:\\.|[^()\\]|\((?:\\.|[^()\\])*\))*\)`)

func isValid(regex string) bool {
	return spec.Regex(regex).WithinLimits() && new(spec.Regex).UnmarshalText([]byte(regex)) == nil
}

// asExpression converts a location with a regular expression. If that is not possible, the result is closed, and matches
// more paths than the original.
func (l location) asExpression(ignoreCase bool) location {
	l.kind = expression
	regex := l.text
	if !isValid(regex) {
		regex, l.problem = lookaround.ReplaceAllString(regex, ""), "Go's regular expressions lack a feature of this one, such as lookahead; the route matches more paths than the location"
	}
	if l.own["location"] != nil {
		l.problem = "locations within a regular expression are not converted"
	}
	if l.regex = whole(regex); ignoreCase {
		l.regex = "(?i)" + l.regex
	}
	if !isValid(regex) || !isValid(l.regex) {
		l.regex, l.problem = ".*", "this is not a regular expression of Go; the route matches all remaining paths"
	} else if t, ok := pathregex.Translate(l.regex, pathregex.Bytes); ok {
		l.regex = t.Regex
	} else {
		l.regex, l.problem = ".*", "this expression can't be applied to paths with escapes; the route matches all remaining paths"
	}
	return l
}

func inClass(class *syntax.Regexp, r rune) bool {
	for bounds := range slices.Chunk(class.Rune, 2) {
		if bounds[0] <= r && r <= bounds[1] {
			return true
		}
	}
	return false
}

// whole returns an expression that matches a whole text if regex matches a part of it.
func whole(regex string) string {
	if strings.Contains(regex, "|") {
		regex = "(?:" + regex + ")"
	}
	if !strings.HasPrefix(regex, "^/") {
		regex = ".*" + regex
	}
	if !strings.HasSuffix(regex, "$") || strings.HasSuffix(regex, `\$`) {
		regex += ".*"
	}
	return regex
}

// below limits an expression to the paths that begin with start. ok is false if there are none.
func (l location) below(start string) (_ location, ok bool) {
	if start == "/" {
		return l, true
	}
	parsed, _ := syntax.Parse(l.regex, syntax.Perl) // asExpression has checked it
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
	quoted := regexp.QuoteMeta(escape(start))
	if l.regex = quoted + "(?:" + strings.Join(importer.Unique(texts), "|") + ")"; d.steps > maxSteps || !isValid(l.regex) {
		l.regex, l.problem = quoted+".*", "this expression can't be combined with the location "+start+"; the route matches all its remaining paths"
	}
	return l, l.Spend(routeWork+d.steps*directiveWork) && (texts != nil || d.steps > maxSteps)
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
