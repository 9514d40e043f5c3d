package agenttest_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"grapevine/agent/agenttest"
	"grapevine/agent/membership"
	"grapevine/internal/testing/testutil"
)

// loseMajority crashes two of three voters. Before that, the leader writes a key that the third voter does not
// receive, but the edge does. It returns the surviving voter and the crashed ones.
func loseMajority(t *testing.T, s *agenttest.Simulation) (survivor *agenttest.Simulated, lost []*agenttest.Simulated) {
	t.Helper()
	s.AwaitVoters(3)
	leader := s.AwaitLeader(10 * time.Second)
	leader.MustSet("app/before", "1")
	s.AwaitEqual(5 * time.Second)
	for _, n := range s.Nodes[:3] {
		if n != leader && survivor == nil {
			survivor = n
		} else {
			lost = append(lost, n)
		}
	}
	s.Partition(survivor)
	leader.MustSet("app/only-the-edge", "2")
	edge := s.Nodes[3]
	edge.Await("the last write", 5*time.Second, func() bool { return edge.Get("app/only-the-edge") == "2" })
	for _, n := range lost {
		n.Crash()
	}
	s.Network.Heal()
	survivor.Await("two live nodes", time.Minute, func() bool { return survivor.Alive() == 2 })
	edge.Await("the loss of the leader", time.Minute, func() bool { return edge.Leader() == "" })
	return survivor, lost
}

func recoverOn(t *testing.T, n *agenttest.Simulated) membership.Recovery {
	t.Helper()
	ctx, cancel := within(30 * time.Second)
	defer cancel()
	plan, err := n.Cluster.Recover(ctx)
	if err != nil {
		t.Fatalf("recover: %v", err)
	}
	return plan
}

// refusesRecovery checks that a node refuses to recover the cluster, and why.
func refusesRecovery(t *testing.T, n *agenttest.Simulated, why string) {
	t.Helper()
	ctx, cancel := within(10 * time.Second)
	defer cancel()
	_, err := n.Cluster.Recover(ctx)
	var refused *membership.RefusedError
	if !errors.As(err, &refused) || !strings.Contains(refused.Reason, why) {
		t.Errorf("%s: recover: %v; want a refusal with %q", n.Name, err, why)
	}
}

// Two of three voters are lost. The third fetches the newest data from an edge, and becomes the only voter in the
// next epoch. The edge follows it, and so do the lost voters when they come back with their old disks.
func TestRecover(t *testing.T) {
	testutil.Extended(t)
	simulate(t, 3, 1, func(t *testing.T, s *agenttest.Simulation) {
		s.AwaitVoters(3)
		refusesRecovery(t, s.Nodes[0], "is the leader")
		refusesRecovery(t, s.Nodes[3], "permanently an edge")
		survivor, lost := loseMajority(t, s)
		plan := recoverOn(t, survivor)
		if plan.Epoch != 2 || len(plan.Unreachable) != 2 {
			t.Errorf("the recovery plan is %+v", plan)
		}
		if got := survivor.Get("app/only-the-edge"); got != "2" {
			t.Errorf("the key that only the edge had is %q", got)
		}
		if rev := survivor.MustSet("app/after", "3"); rev.Epoch != 2 {
			t.Errorf("revision %s; want epoch 2", rev)
		}
		s.AwaitEqual(time.Minute)
		for _, n := range lost {
			n.Start()
			s.AwaitEqual(time.Minute)
		}
		s.AwaitVoters(3)
		s.AwaitLeader(10*time.Second).MustSet("app/later", "4")
		s.AwaitEqual(5 * time.Second)
		<-time.After(15 * time.Second)
		for _, n := range s.Nodes {
			if alarms := n.Cluster.NodeState().Alarms; len(alarms) > 0 {
				t.Errorf("%s: %q", n.Name, alarms)
			}
		}
	})
}

// After a recovery, the lost majority comes back in its own partition and elects a leader. When the partition heals,
// the two histories are not mixed: the old majority refuses writes and tells the operator what to do, and the edge
// stays with the recovered cluster. After the operator has followed the instructions, all nodes are in one cluster
// again.
func TestLostMajorityComesBack(t *testing.T) {
	testutil.Slow(t)
	simulate(t, 3, 1, func(t *testing.T, s *agenttest.Simulation) {
		survivor, lost := loseMajority(t, s)
		recoverOn(t, survivor)
		survivor.MustSet("app/after", "3")
		edge := s.Nodes[3]
		edge.Await("the change of the new epoch", time.Minute, func() bool { return edge.Get("app/after") == "3" })
		s.Partition(lost...)
		for _, n := range lost {
			n.Start()
		}
		lost[0].Await("a leader of the old epoch", 20*time.Second, func() bool { return lost[0].Leader() != "" })
		if rev := lost[0].MustSet("app/old", "4"); rev.Epoch != 1 {
			t.Errorf("revision %s; want epoch 1", rev)
		}
		s.Network.Heal()
		lost[0].Await("writes are refused", 2*time.Minute, func() bool {
			_, err := lost[0].Set("app/old", "5", time.Second)
			return err != nil && strings.Contains(err.Error(), "Stop all of them but one")
		})
		<-time.After(time.Minute)
		survivor.MustSet("app/after", "6")
		edge.Await("the change", 5*time.Second, func() bool { return edge.Get("app/after") == "6" })
		if got := survivor.Get("app/old") + edge.Get("app/old"); got != "" {
			t.Errorf("writes of the old epoch were taken over: %q", got)
		}
		lost[0].Stop()
		s.AwaitEqual(2 * time.Minute)
		lost[0].Start()
		s.AwaitEqual(2 * time.Minute)
		s.AwaitVoters(3)
		s.AwaitLeader(10*time.Second).MustSet("app/later", "7")
		s.AwaitEqual(5 * time.Second)
	})
}

// The only voter is its own quorum. After a recovery without it, it keeps its data while it runs, and follows after a restart.
func TestOnlyVoterFollowsAfterRestart(t *testing.T) {
	simulate(t, 2, 0, func(t *testing.T, s *agenttest.Simulation) {
		voter, learner := s.Nodes[0], s.Nodes[1]
		voter.MustSet("app/a", "before")
		s.AwaitEqual(5 * time.Second)
		s.Partition(voter)
		<-time.After(2 * time.Minute)
		recoverOn(t, learner)
		learner.MustSet("app/a", "recovered")
		voter.MustSet("app/a", "cut off")
		s.Network.Heal()
		voter.Await("contact", 5*time.Minute, func() bool { return voter.Alive() == 2 })
		<-time.After(20 * time.Second)
		_, err := voter.Set("app/b", "1", time.Second)
		if err == nil || !strings.Contains(err.Error(), "restart it") {
			t.Errorf("a write on the old voter: %v", err)
		}
		if got := voter.Get("app/a"); got != "cut off" {
			t.Errorf("before its restart, the old voter has %q", got)
		}
		voter.Stop()
		voter.Start()
		voter.Await("the recovered value", time.Minute, func() bool { return voter.Get("app/a") == "recovered" })
	})
}
