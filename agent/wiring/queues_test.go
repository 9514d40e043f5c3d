package wiring

import (
	"iter"
	"maps"
	"strings"
	"testing"

	"grapevine/agent/service"
	"grapevine/gateway/upstream/queue"
	"grapevine/internal/base/peer"
	"grapevine/internal/base/xslices"
)

// members is a cluster of live nodes with these facts.
type members struct {
	peer.Cluster
	facts map[string]peer.Facts
}

func (c members) Facts(id string) (peer.Facts, bool) { return c.facts[id], true }

func (c members) Members() iter.Seq[peer.Member] {
	return func(yield func(peer.Member) bool) {
		for id := range maps.Keys(c.facts) {
			if !yield(peer.Member{ID: id, Alive: true}) {
				return
			}
		}
	}
}

func TestDrainedNodeOwnsNoQueue(t *testing.T) {
	drained, serving, old := peer.Facts{Level: 11, Drained: true}, peer.Facts{Level: 11}, peer.Facts{Level: 10}
	for name, row := range map[string]struct {
		b    peer.Facts
		want string
	}{
		"another node serves":              {serving, "b"},
		"all are drained":                  {drained, "a b"},
		"an old node would not know of it": {old, "a b"},
	} {
		n := &service.Node{Peers: members{facts: map[string]peer.Facts{"a": drained, "b": row.b}}}
		owners := withoutDrained(n, []queue.Node{{ID: "a"}, {ID: "b"}})
		if got := strings.Join(xslices.Map(owners, func(n queue.Node) string { return n.ID }), " "); got != row.want {
			t.Errorf("%s: got the owners %q, want %q", name, got, row.want)
		}
	}
}
