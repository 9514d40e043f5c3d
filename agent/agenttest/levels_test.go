package agenttest_test

import (
	"errors"
	"testing"
	"time"

	"grapevine/agent/agenttest"
	"grapevine/agent/api"
	"grapevine/kv"
)

// A node that lacks the leader's facts, as after a start, sends it no value that needs a feature level.
func TestNewerValueWaitsForTheLeadersLevel(t *testing.T) {
	const cached = `{"path":"/a","backends":["http://10.9.0.1"],"cache":{}}`
	simulate(t, 1, 1, func(t *testing.T, s *agenttest.Simulation) {
		leader, edge := s.Nodes[0], s.Nodes[1]
		<-time.After(5 * time.Second)
		key := "gateway/nodes/" + leader.ID
		facts, own := leader.Get(key), ownKeys(t, leader)
		if err := own.Withdraw(kv.Key(key)); err != nil {
			t.Fatal(err)
		}
		edge.Await("no facts", 5*time.Second, func() bool { return edge.Get(key) == "" })
		edge.MustSet("gateway/routes/b", respond("/b", "b"))
		if _, err := edge.Set("gateway/routes/a", cached, 10*time.Second); !errors.As(err, new(*api.NotReadyError)) {
			t.Errorf("got %v, want that the node is not ready", err)
		}
		time.AfterFunc(time.Second, func() { _ = own.Put(kv.Key(key), []byte(facts)) })
		edge.MustSet("gateway/routes/a", cached)
	})
}
