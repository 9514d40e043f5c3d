package agenttest_test

import (
	"errors"
	"log/slog"
	"os"
	"strings"
	"testing"
	"time"

	"grapevine/agent/agenttest"
	"grapevine/agent/cluster"
	"grapevine/agent/membership"
	"grapevine/internal/testing/testutil"
)

// block replaces the folder of a node's snapshots by a file, so that no snapshot can be written.
func block(t *testing.T, n *agenttest.Simulated) (unblock func()) {
	t.Helper()
	folder := n.File("raft/snapshots")
	if err := os.Rename(folder, folder+".aside"); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(folder, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	return func() {
		if err := os.Rename(folder+".aside", folder+".back"); err != nil {
			t.Fatal(err)
		}
		remove(t, n, "raft/snapshots")
		if err := os.Rename(folder+".back", folder); err != nil {
			t.Fatal(err)
		}
	}
}

// A leader that can't create a snapshot for a new node raises an alarm and logs it once. When snapshots work again,
// the new node becomes a learner.
func TestSnapshotCantBeCreated(t *testing.T) {
	testutil.Slow(t)
	simulate(t, 1, 0, func(t *testing.T, s *agenttest.Simulation) {
		leader, log := s.Nodes[0], &testutil.Log{}
		leader.Stop()
		leader.Change = func(o *cluster.Options) { o.Logger = slog.New(slog.NewTextHandler(log, nil)) }
		leader.Start()
		s.AwaitLeader(20 * time.Second)
		leader.MustSet("app/a", "1")
		unblock := block(t, leader)
		s.Grow(1, "voter")
		took := leader.Await("an alarm", 20*time.Second, func() bool { return hasAlarm(leader, "this node is the leader but can't create a snapshot") })
		t.Logf("the alarm was raised after %v", took)
		<-time.After(5 * time.Minute)
		if !hasAlarm(leader, "this node is the leader but can't create a snapshot") {
			t.Errorf("after five minutes the alarms are %q", leader.Cluster.NodeState().Alarms)
		}
		if role := s.Nodes[1].Role(); role != "edge" {
			t.Errorf("without a snapshot the new node is a %s", role)
		}
		if lines := log.Lines("snapshot"); len(lines) < 1 || len(lines) > 4 {
			t.Errorf("in five minutes it logged %d lines about snapshots:\n%s", len(lines), strings.Join(lines, ""))
		}
		ctx, cancel := within(20 * time.Second)
		defer cancel()
		var refused *membership.RefusedError
		if err := leader.Cluster.Promote(ctx, s.Nodes[1].ID); !errors.As(err, &refused) || !strings.Contains(refused.Reason, "no snapshot could be made") {
			t.Errorf("promote without a snapshot: %v; want a refusal with the reason", err)
		}
		leader.MustSet("app/b", "2") // writes still work
		unblock()
		leader.Await("the new node is a learner", time.Minute, func() bool { return s.Nodes[1].Role() == "learner" })
		leader.Await("no alarm", time.Minute, func() bool { return len(leader.Cluster.NodeState().Alarms) == 0 })
	})
}

// A new node that can't store the leader's snapshot gets no vote, and the leader's alarm names it.
func TestSnapshotCantBeStored(t *testing.T) {
	testutil.Slow(t)
	simulate(t, 1, 0, func(t *testing.T, s *agenttest.Simulation) {
		leader := s.Nodes[0]
		leader.MustSet("app/a", "1")
		token := leader.Token("voter")
		full, other := s.Add().Joins(token), s.Add().Joins(token)
		full.Start()
		full.Await("its folder", 10*time.Second, func() bool { _, err := os.Stat(full.File("raft/snapshots")); return err == nil })
		unblock := block(t, full)
		other.Start()
		leader.Await("an alarm", time.Minute, func() bool {
			return hasAlarm(leader, "node "+full.Name+" can't become a voter: since ")
		})
		if state := leader.Cluster.NodeState(); state.Voters != 1 {
			t.Errorf("there are %d voters; want one while only two nodes can vote", state.Voters)
		}
		leader.MustSet("app/b", "2") // writes still work
		unblock()
		s.AwaitVoters(3)
		leader.Await("no alarm", time.Minute, func() bool { return len(leader.Cluster.NodeState().Alarms) == 0 })
	})
}
