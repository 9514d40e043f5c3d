package httpcache

import (
	"fmt"
	"testing"

	"grapevine/gateway/httpcache/purge"
	"grapevine/gateway/spec"
)

func TestIndexFindsOnlyTheEntriesOfAURL(t *testing.T) {
	c := New(64<<20, nil)
	defer c.Close()
	for _, s := range []*spec.Cache{{}, {IgnoreQuery: []string{"utm_*"}}, {IgnoreQuery: []string{"utm_*"}}} {
		p := c.NewPolicy(s, Route{ID: "r"}, nil)
		for i := range 200 {
			at := purge.Location{Host: fmt.Sprint("h", i%2), Path: "/search", Query: fmt.Sprint("q=", i/2)}
			c.put(&entry{key: fmt.Sprint(p.scope.id, at), resource: resource{scope: p.scope, at: at}})
		}
	}
	for url, want := range map[string]int{"http://h0/search": 0, "http://h0/search?q=1": 3, "/search?q=1": 6, "http://h1/search?q=1&utm_a=b": 3} {
		at, _ := purge.Parse(url)
		if got := len(c.index.findURL(at)); got != want {
			t.Errorf("%s: got %d candidates, want %d", url, got, want)
		}
	}
	before := len(c.index.filters)
	if c.Purge(purge.Purge{}); before != 2 || len(c.index.filters) != 0 {
		t.Errorf("%d filters, and %d after a purge; want 2 and 0", before, len(c.index.filters))
	}
}
