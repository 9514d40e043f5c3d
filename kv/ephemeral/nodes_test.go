package ephemeral

import "testing"

func TestNodesChanged(t *testing.T) {
	n := newNode(t)
	put := func(incarnation, from uint64, key Key) func() {
		return func() {
			n.take(t, Change{Owner: "a", Incarnation: incarnation, From: from, Seq: from + 1, Ops: []Op{{Seq: from + 1, Key: key}}})
		}
	}
	for _, tt := range []struct {
		what   string
		change func()
		want   bool
	}{
		{"a new owner", put(1, 0, "gateway/instances/r/i"), true},
		{"an instance", put(1, 1, "gateway/instances/r/j"), false},
		{"its facts", put(1, 2, "gateway/nodes/a"), true},
		{"a restart", put(2, 0, "gateway/instances/r/i"), true},
		{"a purge", func() { n.PurgeOwner("a") }, true},
		{"a return", func() { n.take(t, Change{Owner: "a", Incarnation: 2, Seq: 2}) }, true},
	} {
		before := n.NodesChanged()
		if tt.change(); (n.NodesChanged() != before) != tt.want {
			t.Errorf("%s: want changed to be %t", tt.what, tt.want)
		}
	}
}
