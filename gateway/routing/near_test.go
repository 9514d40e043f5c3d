package routing

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"grapevine/gateway/spec"
	"grapevine/internal/testing/testseed"
)

func TestNearHasAllRulesThatShareARequest(t *testing.T) {
	defer func(before int) { walkPerRule = before }(walkPerRule)
	paths := []string{"/"}
	for i := 0; len(paths) < 1+4+16+64; i++ {
		for _, segment := range []string{"/a", "/b", "/A", "/ab"} {
			paths = append(paths, strings.TrimSuffix(paths[i], "/")+segment)
		}
	}
	paths = append(paths, "/a/", "/a/b/", "/a/b/a/b", "/A/a/a/a/b")
	testseed.Check(t, func(t *rapid.T) {
		walkPerRule = rapid.SampledFrom([]int{0, 0, 1 << 20}).Draw(t, "walkPerRule")
		var rules []*Rule
		for i := range 25 {
			r := drawRule(t, fmt.Sprint("r", i))
			r.Conditions = rule(t, "x", "path=/"+rapid.SampledFrom([]string{"", ",headers=[{name:x,value:1}]", ",headers=[{name:x,value:2}]", ",headers=[{name:x,values:[3|1|2]}]", ",query=[{name:x,value:2}]"}).Draw(t, "x")).Conditions
			r.InheritAccess = rapid.IntRange(0, 4).Draw(t, "inherits") == 0
			rules = append(rules, r)
		}
		trie := trieOf(rules...)
		search, near := trie.Neighbors(), map[*Rule][]*Rule{}
		for _, r := range rules {
			near[r] = search.Near(r)
		}
		all := newReference(rules)
		for _, name := range []string{"h", "a.h", "b.h", "x.h", "x.b.h", "other"} {
			for i, path := range slices.Concat(paths, paths) {
				q := &Request{Query: []byte("?x=2")}
				q.Fields.Add("X", fmt.Append(nil, 1+i/len(paths)))
				matching := slices.DeleteFunc(slices.Clone(all), func(c *candidate) bool { return !takesHost(c.host, name) || !takesPath(c.rule, path) })
				for _, c := range matching {
					for _, d := range matching {
						share := c.rule.Inherits() || d.rule.Inherits() || c.conditions.evaluate(q) == (conditionResult{}) && d.conditions.evaluate(q) == (conditionResult{})
						if share && !slices.Contains(near[c.rule], d.rule) {
							t.Fatalf("%s is not near %s, but both match %s%s", d.rule.ID, c.rule.ID, name, path)
						}
					}
				}
			}
		}
	})
}

func TestNearOfAllRulesGrowsLinearly(t *testing.T) {
	for name, shapes := range map[string][]string{
		"wildcard hosts": {"path=/{**r},hosts=hN.test,hosts=*.hN.test", "path=/admin,hosts=*.hN.test"},
		"any case":       {"path=/sN/{**r}", "path=/sN/admin,caseInsensitive=true"},
		"any host":       {"path=/aN,hosts=hN.test", "path=/bN"},
		"parameters":     {"path=/aN/x", "path=/{tenant}/bN"},
		"expressions":    {"pathRegex=/aN-.*", "path=/bN"},
		"two values":     {"path=/{**r},headers=[{name:x,values:[aN|bN]}]"},
		"second header":  {"path=/{**r},headers=[{name:v,value:1},{name:x,value:N}]"},
		"headers":        {"path=/{**r},headers=[{name:x,value:N}]"},
	} {
		steps := func(n int) int {
			var rules []*Rule
			for i := range n {
				for _, shape := range shapes {
					rules = append(rules, rule(t, fmt.Sprint("r", len(rules)), strings.ReplaceAll(shape, "N", fmt.Sprintf("%04d", i))))
				}
			}
			search := trieOf(rules...).Neighbors()
			for _, r := range rules {
				search.Near(r)
			}
			return search.steps
		}
		if few, many := steps(150), steps(1500); many > 12*few {
			t.Errorf("%s: %d steps, and %d for ten times the rules", name, few, many)
		}
	}
}

func TestMatchTriesOnlyExpressionsWithItsPrefix(t *testing.T) {
	var rules []*Rule
	for i := range 100 {
		r := rule(t, fmt.Sprint("r", i), fmt.Sprintf("pathRegex=/s%d-[0-9]+,caseInsensitive=true", i))
		r.Regex = spec.Regex(".*").Whole() // so each rule that is tried matches
		rules = append(rules, r)
	}
	trie, q := trieOf(rules...), &Request{Path: []byte("/S99-1")}
	if tried := trie.Candidates(q); len(tried) != 1 || tried[0].Rule != rules[99] {
		t.Errorf("%d rules are tried, want only r99", len(tried))
	}
}
