package pathregex

import (
	"regexp/syntax"
	"slices"
)

// Rest is what an expression matches after its literal start.
type Rest int

// The values of Rest.
const (
	Nothing  Rest = iota // the expression matches only its start
	Anything             // it matches all texts that begin with its start
	Pattern
)

// Start returns the text with which every whole match of a valid expression begins, and what can follow that text.
func Start(regex string) (start string, rest Rest) {
	re, err := syntax.Parse(regex, syntax.Perl)
	if err != nil {
		return "", Pattern
	}
	parts := sequence(re)
	for ; len(parts) > 0; parts = parts[1:] {
		if first := parts[0]; first.Op == syntax.OpLiteral && first.Flags&syntax.FoldCase == 0 {
			start += string(first.Rune)
		} else if first.Op != syntax.OpBeginText || start != "" {
			break
		}
	}
	for len(parts) > 0 && parts[len(parts)-1].Op == syntax.OpEndText {
		parts = parts[:len(parts)-1]
	}
	switch {
	case len(parts) == 0:
		return start, Nothing
	case slices.ContainsFunc(parts, func(re *syntax.Regexp) bool { return re.Op != syntax.OpStar || re.Sub[0].Op != syntax.OpAnyCharNotNL }):
		return start, Pattern
	}
	return start, Anything
}

// sequence returns the consecutive parts of an expression, without their groups.
func sequence(re *syntax.Regexp) (parts []*syntax.Regexp) {
	if re.Op != syntax.OpConcat && re.Op != syntax.OpCapture && re.Op != syntax.OpEmptyMatch {
		return []*syntax.Regexp{re}
	}
	for _, sub := range re.Sub {
		parts = append(parts, sequence(sub)...)
	}
	return parts
}
