package routing

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"grapevine/internal/testing/testseed"
)

func TestDivisionChangesNoResult(t *testing.T) {
	defer func(before int) { minDivided = before }(minDivided)
	testseed.Check(t, func(t *rapid.T) {
		from := func(of ...string) string { return rapid.SampledFrom(of).Draw(t, "choice") }
		var rules []*Rule
		for i := range rapid.IntRange(2, 8).Draw(t, "rules") {
			r := rule(t, fmt.Sprint("r", i), "path=/"+from("", ",methods=PUT")+from("", "", ",order=1")+
				from("", ",headers=[{name:x-a,value:1}]", ",headers=[{name:x-a,values:[2|3]}]", ",headers=[{name:X-A,value:2}]",
					",headers=[{name:y,regex:1},{name:x-a,value:3}]", ",headers=[{name:x-a,present:false}]")+
				from("", "", ",query=[{name:q,value:1}]", ",query=[{name:q,values:[2|3]}]", ",query=[{name:p,regex:1},{name:q,value:3}]")+
				from("", "", "", ",activeUntil=2001-01-01T00:00:00Z"))
			rules = append(rules, r)
		}
		trie := trieOf(rules...)
		for range 30 {
			q := &Request{Method: "GET", Path: []byte("/"), At: time.Now()}
			q.Query = []byte(from("", "?q=1", "?q=%32", "?q=3&p=1", "?q=1&q=3", "?q=1;x", "?q=2&p=1&p=2", "?q=2&x=;p=1"))
			for range rapid.IntRange(0, 3).Draw(t, "fields") {
				q.Fields.Add(from("X-A", "X-A", "X_A", "Y", "Y"), []byte(from("1", "2", "3")))
			}
			if from("", "", "", "preflight") != "" {
				q.Announced = []byte("x-a")
			}
			results := func(threshold int) string {
				minDivided = threshold
				m := trie.Match(q)
				inactive := trie.Inactive(q, m.Rule, nil, func(*Rule) bool { return true })
				return fmt.Sprintf("%d %v %d %v %d", slices.Index(rules, m.Rule), m.Allow, slices.Index(rules, m.Other), m.Err, slices.Index(rules, inactive))
			}
			if got, want := results(1), results(100); got != want {
				t.Fatalf("%s %s: got %s, want %s", q.Query, q.Fields, got, want)
			}
		}
	})
}

func TestMatchComparesOnlyRulesForItsValue(t *testing.T) {
	for _, conditions := range []string{"headers=[{name:x,values:[a%d|b%[1]d]}]", "headers=[{name:v,value:1},{name:x,value:b%d}]", "query=[{name:x,value:b%d}]"} {
		var rules []*Rule
		for i := range 100 {
			rules = append(rules, rule(t, fmt.Sprint("r", i), "path=/,"+fmt.Sprintf(conditions, i)))
		}
		trie := trieOf(rules...)
		for value, want := range map[string]*Rule{"b99": rules[99], "unknown": nil} {
			q := &Request{Path: []byte("/"), Query: []byte("?x=" + value)}
			q.Fields.Add("V", []byte("1"))
			q.Fields.Add("X", []byte(value))
			if m := trie.Match(q); m.Rule != want || q.Steps > 2 {
				t.Errorf("%s, %s: got %q after %d steps", conditions, value, id(m), q.Steps)
			}
		}
	}
}
