package analysis

import (
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"

	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
)

const (
	// unnamed stands for a segment, a label of a host, a method or a value that no route is expected to name.
	unnamed = "~"
	// sampleCharacters begins with those that routes are least likely to name.
	sampleCharacters = unnamed + "ZYXWVUTSRQPONMLKJIHGFEDCBAzyxwvutsrqponmlkjihgfedcba9876543210/._-%!$&'()*+,;=:@ "
	// maxSampleStates limits the search for a text that two regular expressions match.
	maxSampleStates = 20_000
)

// samplePaths returns a few paths that both rules may match. Where the rules leave a choice, it uses a segment that no other
// route is likely to name. For /shop/{id} and /{**rest}, these are /shop/~, /shop/~/ and /shop/~/~/~/~.
func samplePaths(a, b *routing.Rule) (paths []string) {
	if a.Regex != nil || b.Regex != nil {
		for _, rest := range []string{"(/.*)?", "/~/~/~/.*"} {
			path := commonText(expressionOf(a, rest), expressionOf(b, rest))
			paths = append(paths, "/"+strings.TrimPrefix(path, "/"))
		}
		return append(paths, paths[0]+"/", paths[0]+"~/~/~")
	}
	var segments []string
	for _, r := range []*routing.Rule{a, b} {
		for i, s := range r.Path.Segments {
			if i == len(segments) && s.Kind != spec.CatchAll {
				segments = append(segments, unnamed)
			}
			if s.Kind == spec.Literal && !r.Fold {
				segments[i] = s.Text
			} else if s.Kind == spec.Literal && segments[i] == unnamed {
				segments[i] = strings.ToUpper(s.Text)
			}
		}
	}
	for _, rest := range [][]string{nil, {""}, {"~/~/~"}} {
		paths = append(paths, "/"+strings.Join(append(segments, rest...), "/"))
	}
	return paths
}

// expressionOf returns a regular expression for the paths of a rule. rest is the expression to use for a catch-all segment.
func expressionOf(r *routing.Rule, rest string) (expression string) {
	if r.Regex != nil {
		return r.Regex.String()
	}
	if r.Fold {
		expression = "(?i)"
	}
	for _, s := range r.Path.Segments {
		expression += [...]string{spec.Literal: "/" + regexp.QuoteMeta(s.Text), spec.Parameter: "/[^/]+", spec.CatchAll: rest}[s.Kind]
	}
	return expression
}

// commonText returns a short text that two valid regular expressions match as a whole, or "". It ignores their anchors.
func commonText(a, b string) string {
	var programs [2]*syntax.Prog
	for i, expression := range []string{a, b} {
		parsed, _ := syntax.Parse(expression, syntax.Perl)
		programs[i], _ = syntax.Compile(parsed.Simplify())
	}
	// This is a breadth-first search in the product of the two automata.
	type state [2]uint32
	queue := []state{{uint32(programs[0].Start), uint32(programs[1].Start)}}
	texts := map[state]string{queue[0]: ""}
	reach := func(next state, text string) {
		if _, seen := texts[next]; !seen && len(texts) < maxSampleStates {
			texts[next] = text
			queue = append(queue, next)
		}
	}
	for ; len(queue) > 0; queue = queue[1:] {
		at, text := queue[0], texts[queue[0]]
		steps := []syntax.Inst{programs[0].Inst[at[0]], programs[1].Inst[at[1]]}
		if i := slices.IndexFunc(steps, func(s syntax.Inst) bool { return s.Rune == nil && s.Op != syntax.InstMatch }); i >= 0 {
			at[i] = steps[i].Out
			reach(at, text)
			if steps[i].Op == syntax.InstAlt {
				at[i] = steps[i].Arg
				reach(at, text)
			}
			continue
		}
		if steps[0].Rune == nil && steps[1].Rune == nil {
			return text
		}
		if i := strings.IndexFunc(sampleCharacters, func(c rune) bool { return steps[0].MatchRune(c) && steps[1].MatchRune(c) }); i >= 0 {
			reach(state{steps[0].Out, steps[1].Out}, text+sampleCharacters[i:i+1])
		}
	}
	return ""
}
