package upstream

import (
	"fmt"
	"maps"
	"testing"

	"grapevine/kv"
)

func TestHintsOfOtherNodes(t *testing.T) {
	p := newStorePair(t)
	own, err := p.stores["two"].Own("two")
	if err != nil {
		t.Fatal(err)
	}
	put := func(node, value string) {
		if err := own.Put(kv.Key(hintPrefix+node), []byte(value)); err != nil {
			t.Fatal(err)
		}
	}
	read := func(living ...string) map[string]int {
		p.exchange()
		return readHints(p.stores["one"].View(), "one", living)
	}
	put("two", `{"open":["a","b","a"]}`)
	put("three", `{"open":["a"]}`)
	if got := read("one", "two", "three"); !maps.Equal(got, map[string]int{"a": 1, "b": 1}) {
		t.Errorf("one node counts as %v", got)
	}
	if got := read("one"); len(got) > 0 {
		t.Errorf("a dead node reports %v", got)
	}
	put("two", `{"open":"a"}`)
	if got := read("one", "two"); len(got) > 0 {
		t.Errorf("an invalid key reports %v", got)
	}

	r := &Registry{o: Options{Peers: testPeers{own, "two"}}}
	var many []string
	for i := range 2000 {
		many = append(many, fmt.Sprint("cluster-", i))
	}
	if err := r.report(p.stores["two"].View(), "two", many); err != nil || len(read("two")) < 250 {
		t.Errorf("%d of many clusters are reported: %v", len(read("two")), err)
	}
	if err := r.report(p.stores["two"].View(), "two", nil); err != nil || len(read("two")) > 0 {
		t.Errorf("%v is left: %v", read("two"), err)
	}
}
