package nginx

import (
	"regexp/syntax"
	"slices"
	"strings"
)

// separateSlashes makes up for a difference: a route that matches /a also matches /a/, but a location doesn't.
func separateSlashes(in []location) (all []location) {
	moved := map[int][]location{}
	for i, l := range in {
		if !l.Spend(len(in)) {
			return in
		}
		switch {
		case l.kind == expression && l.problem == "" && strings.Contains(l.regex, "$") && l.Spend(4*len(l.regex)*len(l.regex)) &&
			slices.ContainsFunc(in[i+1:], l.lacksRulesOf):
			all = append(all, l.slashGuards()...)
		case l.kind < prefix && !strings.HasSuffix(l.text, "/"):
			j := index(in, l.text+"/")
			if l.kind == withoutSlash && j > i && index(in[i+1:j+1], l.text) < 0 {
				moved[j] = append(moved[j], l)
				continue
			}
			if other := in[j]; j > i {
				other.only = l.text + "/"
				all = append(all, other)
			}
		}
		all = append(append(all, l), moved[i]...)
	}
	return all
}

// lacksRulesOf reports whether other may reject requests that l accepts.
func (l location) lacksRulesOf(other location) bool {
	if other.own["proxy_pass"] == nil && (l.own["proxy_pass"] != nil || other.all("root") == nil) {
		return true
	}
	return other.problem != "" || other.unknown != nil || other.own["return"] != nil || other.own["limit_except"] != nil ||
		l.differsIn(other, "allow", "auth_basic", "auth_basic_user_file", "auth_request", "satisfy", "internal")
}

func (l location) differsIn(other location, names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool {
		return !slices.EqualFunc(l.all(name), other.all(name), func(a, b *directive) bool { return a.Name == b.Name && slices.Equal(a.args, b.args) })
	})
}

// slashGuards returns an expression's own paths that end with a slash, and a guard for those that only its route matches.
func (l location) slashGuards() (all []location) {
	parsed, _ := syntax.Parse(l.regex, syntax.Perl) // it has been checked
	own, guard := l, l
	guard.regex, guard.isGuard = ".*/", true
	if part := upTo(parsed, slashForEnd, func(*syntax.Regexp) bool { return true }); part == nil {
		return nil
	} else if isValid(part.String()) {
		guard.regex = part.String()
	}
	if part := upTo(parsed, finalSlash, canBeEmpty); part != nil && isValid(part.String()) {
		own.regex = part.String()
		all = append(all, own)
	}
	return append(all, guard)
}

// upTo returns an expression for the matches of re up to a leaf, which is replaced with the result of last. It leaves
// out the leaves for which last returns nil, and those before a part that is not optional. The result may be nil.
func upTo(re *syntax.Regexp, last func(*syntax.Regexp) *syntax.Regexp, optional func(*syntax.Regexp) bool) *syntax.Regexp {
	if len(re.Sub) == 0 {
		return last(re)
	}
	var choices []*syntax.Regexp
	for i, sub := range slices.Backward(re.Sub) {
		var before []*syntax.Regexp
		switch re.Op {
		case syntax.OpConcat:
			before = re.Sub[:i]
		case syntax.OpStar, syntax.OpPlus:
			before = []*syntax.Regexp{{Op: syntax.OpStar, Sub: re.Sub}}
		case syntax.OpRepeat:
			before = []*syntax.Regexp{{Op: syntax.OpRepeat, Sub: re.Sub, Min: max(re.Min-1, 0), Max: max(re.Max-1, min(re.Max, 0))}}
		}
		if end := upTo(sub, last, optional); end != nil {
			choices = append(choices, &syntax.Regexp{Op: syntax.OpConcat, Sub: append(slices.Clone(before), end)})
		}
		if re.Op == syntax.OpConcat && !optional(sub) {
			break
		}
	}
	if choices == nil {
		return nil
	}
	return &syntax.Regexp{Op: syntax.OpAlternate, Sub: choices}
}

var slash = &syntax.Regexp{Op: syntax.OpLiteral, Rune: []rune{'/'}}

func slashForEnd(leaf *syntax.Regexp) *syntax.Regexp {
	if leaf.Op == syntax.OpEndText || leaf.Op == syntax.OpEndLine {
		return slash
	}
	return nil
}

func finalSlash(leaf *syntax.Regexp) *syntax.Regexp {
	switch {
	case leaf.Op == syntax.OpLiteral && leaf.Rune[len(leaf.Rune)-1] == '/':
		return leaf
	case leaf.Op == syntax.OpAnyChar, leaf.Op == syntax.OpAnyCharNotNL, leaf.Op == syntax.OpCharClass && inClass(leaf, '/'):
		return slash
	}
	return nil
}

func canBeEmpty(re *syntax.Regexp) bool {
	switch re.Op {
	case syntax.OpStar, syntax.OpQuest, syntax.OpEmptyMatch, syntax.OpEndText, syntax.OpEndLine:
		return true
	case syntax.OpAlternate:
		return slices.ContainsFunc(re.Sub, canBeEmpty)
	}
	return re.Op == syntax.OpRepeat && re.Min == 0 || len(re.Sub) > 0 && !slices.ContainsFunc(re.Sub, func(sub *syntax.Regexp) bool { return !canBeEmpty(sub) })
}
