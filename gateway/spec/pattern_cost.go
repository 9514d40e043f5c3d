package spec

import (
	"fmt"
	"reflect"
	"regexp"
	regexsyntax "regexp/syntax"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"grapevine/gateway/spec/syntax"
	"grapevine/internal/base/xslices"
)

// The patterns of a route are compiled: regular expressions to instructions, and each host to a node for each segment of the
// path. Both are counted in steps, which take 50 to 300 bytes each.
const (
	maxRegexSteps = 20_000  // of one expression; matching takes up to this many steps for each byte
	maxRouteSteps = 100_000 // of one route
	// The routes of all files, or of one write, can have baseSteps, and stepsPerByte for each byte of their text.
	baseSteps    = 1_000_000
	stepsPerByte = 2
	// maxGroups limits the groups of a rewrite and the references to them, which are both recorded for each match.
	maxGroups = 100
)

// patternBudget counts the steps of routes that are compiled together.
type patternBudget struct {
	size  int // of their text, in bytes
	steps int
}

func (b patternBudget) problem() string {
	if limit := baseSteps + stepsPerByte*b.size; b.steps > limit {
		return fmt.Sprintf("the patterns of all routes together compile to more than their limit of %d steps: use fewer counted repeats, such as {1,500}, or fewer hosts", limit)
	}
	return ""
}

// CheckPatterns returns Faults if the patterns of routes that are written together exceed their common limit. routes are
// the values by key. It compiles nothing, and ignores all other faults.
func CheckPatterns(routes map[string][]byte) error {
	var budget patternBudget
	for _, value := range routes {
		budget.size += len(value)
	}
	for key, value := range xslices.ByKey(routes) {
		d := &decoder{stored: true, usage: usage{patterns: budget}}
		_, _ = decode(d, key, value, FormJSON)
		if budget = d.usage.patterns; d.usage.exceeded {
			return Faults{{Key: key, Problem: budget.problem()}}
		}
	}
	return nil
}

// WithinLimits reports whether an expression, which may be invalid, is small enough to be compiled.
func (r Regex) WithinLimits() bool {
	return len(r) <= maxRegex && regexSteps(string(r)) <= maxRegexSteps
}

// regex decodes an expression, unless it exceeds a limit.
func (d *decoder) regex(n *syntax.Tree, v reflect.Value, path string, f *field) {
	steps := 0
	if len(n.Text) <= maxRegex {
		steps = regexSteps(n.Text)
	}
	if steps > maxRegexSteps && !d.stored {
		d.stop(n.At, path, "compiles to more than the limit of %d steps: use smaller counts in {}, or fewer Unicode classes", maxRegexSteps)
	} else if d.addSteps(n.At, path, steps) {
		d.text(n, v, path, f)
	}
}

// addSteps counts the steps of a pattern, and reports whether they fit. A stored value has no limit of its own, because
// earlier versions had none.
func (d *decoder) addSteps(at syntax.Position, path string, steps int) bool {
	d.steps += steps
	if d.steps > maxRouteSteps && !d.stored {
		d.stop(at, path, "the patterns of the route compile to more than the limit of %d steps: use fewer or smaller regular expressions, or fewer hosts", maxRouteSteps)
		return false
	}
	if d.usage.patterns.size == 0 { // the value is read alone
		return true
	}
	d.usage.patterns.steps += steps
	if problem := d.usage.patterns.problem(); problem != "" {
		d.usage.exceeded = true
		d.stop(at, path, "%s", problem)
	}
	return !d.stopped
}

// countHosts counts the steps of the route's hosts.
func (r *Route) countHosts(c *checks) {
	if len(r.Hosts) > 0 {
		c.d.addSteps(findIn(c.n, "hosts").At, join(c.path, "hosts"), len(r.Hosts)*max(1, strings.Count(string(r.Path), "/")))
	}
}

// regexSteps estimates the cost of an expression.
func regexSteps(s string) int {
	steps := classSteps(s)
	if steps > maxRegexSteps { // parsing it would already take too long
		return steps
	}
	re, err := regexsyntax.Parse(s, regexsyntax.Perl)
	if err != nil {
		return steps
	}
	return steps + programSteps(re)
}

// wideRange matches the end of a range of characters that goes beyond Latin-1.
var wideRange = regexp.MustCompile(`-(?:\\x\{([[:xdigit:]]+)\}|([^\x00-\xff]))`)

// classSteps estimates the cost of parsing Unicode classes. To ignore case, the parser visits each character of a range, up
// to the last one that has a case.
func classSteps(s string) int {
	const perClass, charactersPerStep = 40, 64
	last := uint64(unicode.CaseRanges[len(unicode.CaseRanges)-1].Hi)
	steps := perClass * (strings.Count(s, `\p`) + strings.Count(s, `\P`))
	for _, found := range wideRange.FindAllStringSubmatch(s, -1) {
		end, _ := strconv.ParseUint(found[1], 16, 32)
		if r, _ := utf8.DecodeRuneInString(found[2]); found[2] != "" {
			end = uint64(r)
		}
		steps += int(min(end, last) / charactersPerStep)
	}
	return steps
}

// programSteps estimates the size of a compiled expression, in which a counted repeat is written out.
func programSteps(re *regexsyntax.Regexp) int {
	const runesPerStep = 16 // each copy of a class can have its own table
	steps := 0
	for _, sub := range re.Sub {
		steps += programSteps(sub)
	}
	switch re.Op {
	case regexsyntax.OpLiteral:
		return len(re.Rune)
	case regexsyntax.OpCharClass:
		return 1 + len(re.Rune)/runesPerStep
	case regexsyntax.OpRepeat:
		return max(re.Min, re.Max, 1)*steps + max(re.Max-re.Min, 1)
	case regexsyntax.OpConcat:
		return steps
	default:
		return steps + max(1, len(re.Sub))
	}
}
