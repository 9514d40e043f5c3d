package agenttest_test

import (
	"encoding/json"
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"grapevine/agent/agenttest"
	"grapevine/agent/api"
	"grapevine/agent/identity"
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

func TestRequirementsAndOlderNodes(t *testing.T) {
	const key, enforced = "gateway/requirements/r", `{"hosts":["a.test"],"listeners":["https"]}`
	simulate(t, 1, 1, func(t *testing.T, s *agenttest.Simulation) {
		s.Grow(1, readOnlyEdge)
		voter, edge := s.Nodes[0], s.Nodes[1]
		joinOlder := func(node string) error {
			joining := identity.Joining{Level: 4, Token: voter.Token("edge"), Dial: s.Network.Host("10.0.0.99").Dial}
			_, _, err := identity.Join(t.Context(), identity.Options{Node: node}, joining)
			return err
		}
		report := func(n *agenttest.Simulated, level string) {
			mustPut(t, n, "gateway/nodes/"+n.ID, `{"name":"old","level":`+level+`}`)
			<-time.After(time.Second)
		}
		<-time.After(5 * time.Second)
		voter.MustSet(key, `{"mode":"observe",`+enforced[1:])
		if err := joinOlder("01h00000000000000000000098"); err != nil {
			t.Errorf("joining while the requirement observes: %v", err)
		}
		report(edge, "4")
		if _, err := voter.Set(key, enforced, 10*time.Second); !errors.As(err, new(*api.UpgradeError)) {
			t.Errorf("enforcing it beside an older node: got %v, want that it needs an upgrade", err)
		}
		report(edge, "5")
		report(s.Nodes[2], "4")
		voter.MustSet(key, enforced)
		if older := voter.Cluster.Followers(); len(older) != 1 || older[0].Level != 4 {
			t.Errorf("got %v, want the read-only edge", older)
		}
		if refusal, is := errors.AsType[*identity.Refusal](joinOlder("01h00000000000000000000099")); !is || refusal.Reason != identity.ReasonLevel {
			t.Errorf("joining while it is enforced: got %v, want a refusal", refusal)
		}
		const alarm = "don't enforce requirements"
		for _, older := range []*agenttest.Simulated{s.Nodes[2], edge} {
			report(older, "4")
			awaitAlarm(voter, alarm, time.Second)
			report(older, "5")
			if hasAlarm(voter, alarm) {
				t.Error("the alarm remains after the upgrade")
			}
		}
	})
}

func TestOlderFollowersAreNamedForRequirements(t *testing.T) {
	n := agenttest.Start(t, 1)[0]
	watch, err := http.Get("http://" + n.Addresses()["admin"] + "/v1/watch?prefix=gateway&state=1")
	if err != nil {
		t.Fatal(err)
	}
	defer watch.Body.Close()
	var written, status json.RawMessage
	n.MustCall("PUT", "/v1/kv/gateway/requirements/r", object{"hosts": []string{"a.test"}, "listeners": []string{"http"}}, &written)
	n.MustCall("GET", "/v1/status", nil, &status)
	for _, answer := range []json.RawMessage{written, status} {
		if !strings.Contains(string(answer), "enforce requirements") {
			t.Errorf("no notice in %s", answer)
		}
	}
}
