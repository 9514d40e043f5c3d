package routing

import (
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"grapevine/internal/testing/testseed"
)

func TestShadowedByAgreesWithAllPairs(t *testing.T) {
	defer func(before int) { walkPerRule = before }(walkPerRule)
	testseed.Check(t, func(t *rapid.T) {
		walkPerRule = rapid.SampledFrom([]int{0, 1 << 20, 1 << 20}).Draw(t, "walkPerRule")
		sameOrder := rapid.Bool().Draw(t, "sameOrder")
		var rules []*Rule
		for i := range 60 {
			if rules = append(rules, drawRule(t, fmt.Sprint("r", i))); sameOrder {
				rules[i].Order = 0
			}
		}
		trie, written := trieOf(rules...), rules[:rapid.IntRange(1, 20).Draw(t, "written")]
		got := trie.ShadowedBy(written, len(rules))
		if few := trie.ShadowedBy(written, 2); len(few) != min(len(got), 2) {
			t.Fatalf("%d of %d rules with the limit 2", len(few), len(got))
		}
		for _, r := range rules {
			want := trie.Shadowing(r) != nil && slices.ContainsFunc(candidates(r), func(d *candidate) bool {
				return slices.ContainsFunc(written, func(w *Rule) bool { return shadowing(candidates(w), d) != nil })
			})
			if slices.Contains(got, r) != want {
				t.Fatalf("%s: found %t, want %t", r.ID, !want, want)
			}
		}
	})
}
