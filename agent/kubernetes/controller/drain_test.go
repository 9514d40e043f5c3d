package controller

import (
	"testing"

	"grapevine/agent/service"
	"grapevine/agent/service/gatewaynode"
	"grapevine/internal/base/peer"
	"grapevine/kv"
	"grapevine/kv/ephemeral"
)

// drained is a cluster in which the node with this id is drained.
type drained struct {
	peer.Cluster
	id string
}

func (c drained) Facts(id string) (peer.Facts, bool) { return peer.Facts{Drained: id == c.id}, true }

func TestDrainedNodeYieldsOnlyToAWorkingStandby(t *testing.T) {
	f := newFixture(t)
	n := &gatewaynode.Node{Node: service.Node{ID: "a", Store: f.o.Store, Peers: drained{id: "a"}}}
	f.o.Yields = func() bool { return yields(n) }
	f.thing("a", route("a", "one"))
	c, _ := f.run()
	f.awaitKey("routes/a", "one")

	other, err := kv.Open(kv.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	own, _ := other.Own("b")
	if _, err := own.Begin(0); err != nil {
		t.Fatal(err)
	}
	report := func(state string) {
		if err := own.Put(keyOf("b"), []byte(state)); err != nil {
			t.Fatal(err)
		}
		if _, _, err := n.Store.ApplyOwned(other.MadeOwned()); err != nil {
			t.Fatal(err)
		}
		n.Store.SetOwner("b", ephemeral.Active)
	}
	report(`{"problem":"no access"}`)
	if needs := Needs(n.Store.View(), "a", []string{"b"}); !needs || yields(n) {
		t.Errorf("beside a failing controller: needed is %t and yields is %t, want true and false", needs, yields(n))
	}
	report(`{}`)
	if Needs(n.Store.View(), "a", []string{"b"}) {
		t.Error("the node is needed beside a standby")
	}
	f.await("resting", func() string {
		if c.Working() || MustYield(n) {
			return "working"
		}
		return "resting"
	})
}
