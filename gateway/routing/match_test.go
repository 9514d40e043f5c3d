package routing

import "testing"

// The search finds the two rules in different branches, and the literal one first.
func TestLowerIDWinsAmongEqualRanks(t *testing.T) {
	for _, paths := range [][2]string{{"/{x}/b", "/a/{y}"}, {"/a/{y}", "/{x}/b"}} {
		trie := trieOf(rule(t, "first", "path="+paths[0]), rule(t, "second", "path="+paths[1]))
		m := trie.Match(&Request{Method: "GET", Path: []byte("/a/b")})
		if m.Rule == nil || m.Rule.ID != "first" {
			t.Errorf("with the paths %q, got %+v, want the rule first", paths, m.Rule)
		}
	}
}
