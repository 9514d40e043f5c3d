package kv

import "testing"

func TestAuthorOf(t *testing.T) {
	for _, row := range []struct{ author, node, by string }{
		{"ann", "edge-1", "ann on edge-1"},
		{"ann", "", "ann"},
		{"", "edge-1", ""},
		{"ann on her laptop", "", "ann on her laptop"},
		{" on call", "", " on call"},
		{"tcp:10.0.0.1 (unverified: ann)", "edge-1", "tcp:10.0.0.1 (unverified: ann) on edge-1"},
	} {
		if got := ByOn(row.author, row.node); got != row.by {
			t.Errorf("%+v: %q", row, got)
		}
		if author, node := AuthorOf(row.by); author != row.author || row.by != "" && node != row.node {
			t.Errorf("%q: %q, %q", row.by, author, node)
		}
	}
}
