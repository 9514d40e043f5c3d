package wiring

import (
	"strings"
	"testing"

	"grapevine/agent/service"
	"grapevine/agent/service/gatewaynode"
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

func TestDrainedNodeOwnsNoQueue(t *testing.T) {
	drained, serving := peer.Facts{Drained: true}, peer.Facts{}
	for name, row := range map[string]struct {
		b    peer.Facts
		want string
	}{
		"another node serves": {serving, "b"},
		"all are drained":     {drained, "a b"},
	} {
		n := &gatewaynode.Node{Node: service.Node{Peers: members{facts: map[string]peer.Facts{"a": drained, "b": row.b}}}}
		owners := withoutDrained(n, []queue.Node{{ID: "a"}, {ID: "b"}})
		if got := strings.Join(xslices.Map(owners, func(n queue.Node) string { return n.ID }), " "); got != row.want {
			t.Errorf("%s: got the owners %q, want %q", name, got, row.want)
		}
	}
}
