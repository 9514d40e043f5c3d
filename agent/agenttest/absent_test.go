package agenttest_test

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"grapevine/agent/agenttest"
	"grapevine/agent/announcing"
	"grapevine/agent/cluster"
	"grapevine/agent/membership"
	"grapevine/agent/operation"
	"grapevine/internal/testing/testutil"
)

// wantAll sends a request that waits for all nodes. Either the other nodes are missing, or they are only named.
func wantAll(t *testing.T, n *agenttest.Simulated, method, path, body string, succeeds bool, others ...string) {
	t.Helper()
	w, r := httptest.NewRecorder(), httptest.NewRequest(method, path+"?wait=all", strings.NewReader(body))
	r.Header.Set("Content-Type", "application/json")
	n.AdminHandler().ServeHTTP(w, r)
	var got struct{ Applied operation.Applied }
	if err := json.Unmarshal(w.Body.Bytes(), &got); err != nil {
		t.Fatal(err)
	}
	a, named := got.Applied, got.Applied.Missing
	if succeeds {
		named = a.Unreachable
	}
	if (w.Code != http.StatusAccepted) != succeeds || (a.Nodes == a.Of) != succeeds || !slices.Equal(named, others) {
		t.Errorf("%s: %s: got %d %s, want success %v and the nodes %q", n.Name, path, w.Code, w.Body, succeeds, others)
	}
}

func wantPurge(t *testing.T, n *agenttest.Simulated, succeeds bool, others ...string) {
	t.Helper()
	wantAll(t, n, "POST", "/v1/cache/purge", `{"tag":"a"}`, succeeds, others...)
}

func awaitAlive(n *agenttest.Simulated, want int) {
	n.Await("the live nodes", 2*time.Minute, func() bool { return n.Alive() == want })
}

func TestPurgeOnACutOffNodeNamesTheOthers(t *testing.T) {
	testutil.Slow(t)
	simulate(t, 3, 1, func(t *testing.T, s *agenttest.Simulation) {
		edge := s.Nodes[3]
		<-time.After(5 * time.Second)
		s.Partition(edge)
		awaitAlive(edge, 1)
		awaitAlive(s.Nodes[0], 3)
		wantPurge(t, edge, false, "node-1", "node-2", "node-3")
		wantPurge(t, s.Nodes[0], true, "node-4")
		wantAll(t, s.Nodes[0], "PUT", "/v1/kv/app/a", "1", true, "node-4")
		edge.Crash()
		edge.Start()
		wantPurge(t, edge, false, "node-1", "node-2", "node-3")
		s.Network.Heal()
		s.AwaitMembers(4)
		wantPurge(t, edge, true)
	})
}

// Of two nodes, the voter can't tell that it is cut off.
func TestPurgeInTwoHalves(t *testing.T) {
	simulate(t, 1, 1, func(t *testing.T, s *agenttest.Simulation) {
		s.Partition(s.Nodes[1])
		s.AwaitMembers(1)
		wantPurge(t, s.Nodes[0], true, "node-2")
		wantPurge(t, s.Nodes[1], false, "node-1")
	})
}

func TestCutOffSoleVoterDoesNotClaimAllNodes(t *testing.T) {
	simulate(t, 1, 2, func(t *testing.T, s *agenttest.Simulation) {
		voter := s.Nodes[0]
		leases, end := startLeases(t, voter)
		defer end()
		one := lease(t, leases, "one")
		awaitState(t, s, "one", "active", 10*time.Second)
		s.Partition(voter)
		awaitAlive(voter, 1)
		wantAll(t, voter, "PUT", "/v1/kv/app/a", "1", false, "node-2", "node-3")
		ctx, cancel := within(5 * time.Second)
		defer cancel()
		if h, err := one.Drain(ctx, announcing.ByClient, "it ends"); err != nil || h.Confirmed != 1 || h.Of != 3 || len(h.Stragglers) != 2 {
			t.Errorf("drain: %+v, %v", h, err)
		}

		// Nodes that have announced their stop are not waited for, however many they are.
		s.Network.Heal()
		s.AwaitMembers(3)
		<-time.After(5 * time.Second)
		s.Nodes[1].Stop()
		s.Nodes[2].Stop()
		awaitAlive(voter, 1)
		wantAll(t, voter, "PUT", "/v1/kv/app/a", "2", true, "node-2", "node-3")
	})
}

// Gossip forgets dead members at a restart. Those that make --wait all fail must still be listed, and removable by name.
func TestDeadMajorityCanBeRemovedAfterARestart(t *testing.T) {
	testutil.Slow(t)
	simulate(t, 3, 4, func(t *testing.T, s *agenttest.Simulation) {
		voters, edges := s.Nodes[:3], s.Nodes[3:]
		<-time.After(5 * time.Second)
		for _, n := range edges {
			n.Crash()
		}
		s.AwaitMembers(3)
		for _, n := range voters {
			n.Stop()
			n.Start()
			s.AwaitMembers(3)
			s.AwaitLeader(20 * time.Second)
		}
		<-time.After(time.Minute)
		wantAll(t, voters[0], "PUT", "/v1/kv/app/a", "1", false, "node-4", "node-5", "node-6", "node-7")
		for _, n := range edges {
			if got := status(voters[0], n); got != membership.StatusDead {
				t.Errorf("%s is listed as %q", n.Name, got)
			}
			ctx, cancel := within(10 * time.Second)
			if _, err := voters[0].Cluster.RemoveMember(ctx, n.Name, false); err != nil {
				t.Error(err)
			}
			cancel()
		}
		for _, n := range voters {
			wantAll(t, n, "PUT", "/v1/kv/app/a", "2", true)
			wantPurge(t, n, true)
			if members := n.Cluster.Members(); len(members) != 3 {
				t.Errorf("%s lists %v", n.Name, members)
			}
		}
	})
}

func TestEdgesThatCrashInTurnAreSettled(t *testing.T) {
	testutil.Slow(t)
	simulate(t, 3, 4, func(t *testing.T, s *agenttest.Simulation) {
		voters, edges := s.Nodes[:3], s.Nodes[3:]
		names := []string{"node-4", "node-5", "node-6", "node-7"}
		<-time.After(5 * time.Second)
		s.Partition(voters[2]) // it sees all edges vanish at once
		for i, n := range edges[:3] {
			awaitAlive(voters[0], 6-i)
			<-time.After(5 * time.Second)
			n.Crash()
		}
		awaitAlive(voters[0], 3)
		<-time.After(5 * time.Second)
		edges[3].Crash()
		awaitAlive(voters[0], 2)
		<-time.After(5 * time.Second)
		wantPurge(t, voters[0], true, append([]string{"node-3"}, names...)...)
		s.Network.Heal()
		s.AwaitMembers(3)
		// A round has up to two probes, and each waits 5 s for a dead edge that gossip still lists. The round in progress may
		// fail, and the next one begins 10 s after it.
		<-time.After(31 * time.Second)
		for _, n := range voters {
			wantPurge(t, n, true, names...)
			if n.Cluster.Owners().Frozen {
				t.Errorf("%s keeps the keys of the edges", n.Name)
			}
		}

		s.Partition(voters[0])
		awaitAlive(voters[0], 1)
		<-time.After(30 * time.Second)
		wantPurge(t, voters[0], false, append([]string{"node-2", "node-3"}, names...)...)
	})
}

func TestResetOnACutOffNodeIsIncomplete(t *testing.T) {
	simulate(t, 1, 2, func(t *testing.T, s *agenttest.Simulation) {
		openMarket(t, s, 10, "ann")
		edge := s.Nodes[2]
		s.Partition(edge)
		awaitAlive(edge, 1)
		w := httptest.NewRecorder()
		edge.AdminHandler().ServeHTTP(w, httptest.NewRequest("POST", "/v1/consumers/ann/reset", nil))
		if w.Code != http.StatusAccepted || !strings.Contains(w.Body.String(), `"missing":["node-1","node-2"]`) {
			t.Errorf("got %d %s", w.Code, w.Body)
		}
	})
}

func TestOnlyForceLeaveCountsAsARemoval(t *testing.T) {
	simulate(t, 1, 3, func(t *testing.T, s *agenttest.Simulation) {
		voter, removed, leaving := s.Nodes[0], s.Nodes[2], s.Nodes[3]
		leaving.Stop()
		leaving.Change = func(o *cluster.Options) { o.LeaveOnStop = true }
		leaving.Start()
		s.AwaitMembers(4)
		<-time.After(5 * time.Second)
		leaving.Stop()
		removed.Stop()
		s.AwaitMembers(2)
		s.Partition(s.Nodes[1]) // it misses the removal
		ctx, cancel := within(10 * time.Second)
		defer cancel()
		if _, err := voter.Cluster.RemoveMember(ctx, removed.Name, false); err != nil {
			t.Fatal(err)
		}
		<-time.After(30 * time.Second)
		s.Network.Heal()
		s.AwaitMembers(2)
		s.AwaitLeader(time.Minute)
		for _, n := range s.Nodes[:2] {
			link := n.Cluster.Link()
			if gone, away := link.Removed(t.Context(), removed.ID), link.Removed(t.Context(), leaving.ID); !gone || away {
				t.Errorf("%s: the removed node: %t; the one that may return: %t", n.Name, gone, away)
			}
		}
	})
}

func TestTooFewVotersRaiseAnAlarm(t *testing.T) {
	testutil.Slow(t)
	simulate(t, 2, 0, func(t *testing.T, s *agenttest.Simulation) {
		leader := s.Nodes[0]
		hasAlarm := func() bool {
			return strings.Contains(strings.Join(leader.Cluster.NodeState().Alarms, "\n"), "too few voters: it has 1 and needs 3")
		}
		<-time.After(3 * time.Minute)
		if hasAlarm() {
			t.Error("two nodes are said to need three voters")
		}
		broken := s.Nodes[1]
		remove(t, broken, "raft")
		s.Grow(1, "voter")
		leader.Await("the alarm", 5*time.Minute, hasAlarm, func() any { return leader.Cluster.NodeState() })
		broken.Stop()
		broken.Start()
		s.AwaitVoters(3)
		leader.Await("the end of the alarm", time.Minute, func() bool { return len(leader.Cluster.NodeState().Alarms) == 0 })
	})
}

func TestReplacedNodeIsNotCalledUnreachable(t *testing.T) {
	simulate(t, 3, 1, func(t *testing.T, s *agenttest.Simulation) {
		edge := s.Nodes[3]
		edge.Crash()
		s.AwaitMembers(3)
		edge.Wipe(s.Nodes[0].Token("edge")).Start()
		s.AwaitMembers(4)
		wantPurge(t, s.Nodes[0], true)
	})
}
