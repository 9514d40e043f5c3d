package pathregex

import "regexp/syntax"

// maxPairs limits the work of Overlap.
const maxPairs = 20_000

// Overlap reports whether two expressions may match the same ASCII text as a whole. It ignores assertions such as \b, and
// returns true if an expression is invalid or the search is too large.
func Overlap(a, b string) bool {
	left, right := compile(a), compile(b)
	if left == nil || right == nil {
		return true
	}
	// A pair has the instructions that both programs can reach with the same text.
	type pair struct{ left, right uint32 }
	seen := map[pair]bool{}
	for queue := []pair{{uint32(left.Start), uint32(right.Start)}}; len(queue) > 0; queue = queue[1:] {
		at := queue[0]
		if seen[at] {
			continue
		}
		seen[at] = true
		l, r := &left.Inst[at.left], &right.Inst[at.right]
		bothMatch := l.Op == syntax.InstMatch && r.Op == syntax.InstMatch
		if bothMatch || len(seen) > maxPairs {
			return true
		}
		for _, next := range withoutInput(l) {
			queue = append(queue, pair{next, at.right})
		}
		for _, next := range withoutInput(r) {
			queue = append(queue, pair{at.left, next})
		}
		if acceptSameCharacter(l, r) {
			queue = append(queue, pair{l.Out, r.Out})
		}
	}
	return false
}

// compile returns nil for an invalid expression.
func compile(expression string) *syntax.Prog {
	parsed, err := syntax.Parse(expression, syntax.Perl)
	if err != nil {
		return nil
	}
	program, _ := syntax.Compile(parsed.Simplify())
	return program
}

// withoutInput returns the instructions that can follow i before the next character is read.
func withoutInput(i *syntax.Inst) []uint32 {
	switch i.Op {
	case syntax.InstAlt, syntax.InstAltMatch:
		return []uint32{i.Out, i.Arg}
	case syntax.InstCapture, syntax.InstEmptyWidth, syntax.InstNop:
		return []uint32{i.Out}
	}
	return nil
}

func acceptSameCharacter(a, b *syntax.Inst) bool {
	if len(a.Rune) == 0 || len(b.Rune) == 0 {
		return false
	}
	for c := range rune(0x80) {
		if a.MatchRune(c) && b.MatchRune(c) {
			return true
		}
	}
	return false
}
