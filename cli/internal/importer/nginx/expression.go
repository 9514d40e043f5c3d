package nginx

import (
	"regexp/syntax"
	"slices"
	"strings"
	"unicode"

	"grapevine/agent/migrate/nginxconf"
	"grapevine/cli/internal/importer"
	"grapevine/gateway/routing/pathregex"
)

func inClass(class *syntax.Regexp, r rune) bool {
	for bounds := range slices.Chunk(class.Rune, 2) {
		if bounds[0] <= r && r <= bounds[1] {
			return true
		}
	}
	return false
}

// below limits an expression to the paths that begin with start. The results mean the same as for intersect.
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
	case d.steps > maxSteps || !nginxconf.IsValid(regex):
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
