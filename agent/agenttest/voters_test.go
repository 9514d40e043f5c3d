package agenttest_test

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"grapevine/agent/agenttest"
	"grapevine/agent/membership"
	"grapevine/internal/testing/testutil"
)

// A demoted node gets no vote until an operator promotes it, even after a change of leader and a restart. All nodes
// report it as demoted.
func TestDemotedNodeHasNoVote(t *testing.T) {
	testutil.Slow(t)
	simulate(t, 4, 0, func(t *testing.T, s *agenttest.Simulation) {
		s.AwaitVoters(3)
		leader := s.AwaitLeader(10 * time.Second)
		var out *agenttest.Simulated
		for _, n := range s.Nodes {
			if n != leader && n.Role() == "voter" {
				out = n
			}
		}
		must := func(change func(context.Context, string) error, of *agenttest.Simulated) {
			t.Helper()
			ctx, cancel := within(20 * time.Second)
			defer cancel()
			if err := change(ctx, of.ID); err != nil {
				t.Fatal(err)
			}
		}
		must(out.Cluster.Demote, out)
		s.AwaitAll("all nodes report it as demoted", 10*time.Second, func(by *agenttest.Simulated) bool { return demoted(t, by, out) })
		leads := func(stage string) {
			t.Helper()
			<-time.After(30 * time.Second)
			s.AwaitVoters(3)
			if role := out.Role(); role == "voter" {
				t.Errorf("%s: the demoted node is a %s", stage, role)
			}
		}
		leads("after a while")
		ctx, cancel := within(20 * time.Second)
		defer cancel()
		if _, err := leader.Cluster.TransferLeadership(ctx, ""); err != nil {
			t.Fatal(err)
		}
		leads("under the next leader")
		out.Crash()
		out.Start()
		leads("after its restart")

		must(leader.Cluster.Promote, out)
		s.AwaitAll("no node reports it as demoted", 10*time.Second, func(by *agenttest.Simulated) bool { return !demoted(t, by, out) })
	})
}

// demoted reports whether one node lists another as demoted, among the peers and among the members.
func demoted(t *testing.T, by, of *agenttest.Simulated) bool {
	t.Helper()
	ctx, cancel := within(time.Second)
	defer cancel()
	peers, err := by.Cluster.Peers(ctx)
	if err != nil {
		return false
	}
	inPeers, inMembers := true, false // a node that is not a peer is missing there
	for _, p := range peers {
		if p.ID == of.ID {
			inPeers = p.Demoted
		}
	}
	for _, m := range by.Cluster.Members() {
		if m.ID == of.ID {
			inMembers = m.Demoted
		}
	}
	return inPeers && inMembers
}

// A voter that restarts during writes keeps its vote: while it stops, its store does not get ahead of its log.
func TestRestartDuringWritesKeepsVote(t *testing.T) {
	testutil.Slow(t)
	simulate(t, 3, 0, func(t *testing.T, s *agenttest.Simulation) {
		s.AwaitVoters(3)
		leader := s.AwaitLeader(10 * time.Second)
		var other *agenttest.Simulated
		for _, n := range s.Nodes {
			if n != leader {
				other = n
			}
		}
		stop, stopped := make(chan struct{}), make(chan struct{})
		go func() {
			defer close(stopped)
			for i := 0; ; i++ {
				select {
				case <-stop:
					return
				case <-time.After(50 * time.Millisecond):
					leader.MustSet("app/k", fmt.Sprint(i))
				}
			}
		}()
		for range 2 {
			<-time.After(2 * time.Second)
			other.Stop()
			<-time.After(time.Second)
			other.Start()
		}
		close(stop)
		<-stopped
		s.AwaitEqual(10 * time.Second)
		if aside, err := filepath.Glob(other.File("raft.old-*")); err != nil || len(aside) > 0 {
			t.Errorf("its log was moved aside: %q, %v", aside, err)
		}
		s.AwaitVoters(3)
	})
}

// A dead node can't be promoted, because its vote would be missing for every later write.
func TestDeadLearnerCantBePromoted(t *testing.T) {
	simulate(t, 2, 0, func(t *testing.T, s *agenttest.Simulation) {
		leader := s.AwaitLeader(10 * time.Second)
		learner := s.Nodes[0]
		if learner == leader {
			learner = s.Nodes[1]
		}
		leader.Await("a learner", time.Minute, func() bool { return learner.Role() == "learner" })
		learner.Crash()
		for _, wait := range []time.Duration{0, 10 * time.Second} { // before and after its death is detected
			<-time.After(wait)
			ctx, cancel := within(20 * time.Second)
			err := leader.Cluster.Promote(ctx, learner.ID)
			cancel()
			var refused *membership.RefusedError
			if !errors.As(err, &refused) || !strings.Contains(refused.Reason, learner.Name) {
				t.Errorf("after %v: %v; want a refusal that names the node", wait, err)
			}
			leader.MustSet("app/k", "1")
		}
		learner.Start()
		leader.Await("two live nodes", time.Minute, func() bool { return leader.Alive() == 2 })
		ctx, cancel := within(20 * time.Second)
		defer cancel()
		if err := leader.Cluster.Promote(ctx, learner.ID); err != nil {
			t.Errorf("promoting it after its restart: %v", err)
		}
	})
}

// Promoting a dead voter is refused, and it keeps its vote.
func TestPromotingADeadVoter(t *testing.T) {
	testutil.Slow(t)
	simulate(t, 3, 0, func(t *testing.T, s *agenttest.Simulation) {
		leader := s.AwaitLeader(10 * time.Second)
		dead := s.Nodes[0]
		if dead == leader {
			dead = s.Nodes[1]
		}
		dead.Crash()
		for _, wait := range []time.Duration{0, 10 * time.Second} { // before and after its death is detected
			<-time.After(wait)
			ctx, cancel := within(20 * time.Second)
			err := leader.Cluster.Promote(ctx, dead.ID)
			cancel()
			var refused *membership.RefusedError
			if !errors.As(err, &refused) || !strings.Contains(refused.Reason, dead.Name) || !strings.Contains(refused.Reason, "is already a voter") {
				t.Errorf("after %v: %v; want a refusal that names the node and says that it is a voter", wait, err)
			}
		}
		if got := votes(t, leader); len(got) != 3 {
			t.Errorf("voters %q, want all three", got)
		}
		dead.Start()
		leader.Await("three live nodes", time.Minute, func() bool { return leader.Alive() == 3 })
		ctx, cancel := within(20 * time.Second)
		defer cancel()
		if err := leader.Cluster.Promote(ctx, dead.ID); err != nil {
			t.Errorf("promoting it after its restart: %v", err)
		}
	})
}

// A host comes back at the same address without its disk, after its old node was reported as dead. Its new node gets
// the old node's vote automatically.
func TestHostWithNewDiskGetsVote(t *testing.T) {
	testutil.Slow(t)
	simulate(t, 3, 0, func(t *testing.T, s *agenttest.Simulation) {
		leader := s.AwaitLeader(10 * time.Second)
		back := s.Nodes[0]
		if back == leader {
			back = s.Nodes[1]
		}
		token := leader.Token("voter")
		back.Crash()
		<-time.After(20 * time.Second)
		back.Wipe(token).Start()
		took := leader.Await("three reachable voters", time.Minute, func() bool {
			state := leader.Cluster.NodeState()
			return state.Voters == 3 && state.Reachable == 3
		})
		t.Logf("after %v", took)
		back.Await("the new node is a voter", 10*time.Second, func() bool { return back.Role() == "voter" })
	})
}

// The network fails while the leader hands over. Leave tries again, and TransferLeadership says that the outcome is unknown.
func TestHandOverFails(t *testing.T) {
	testutil.Slow(t)
	simulate(t, 3, 0, func(t *testing.T, s *agenttest.Simulation) {
		isolateLeader := func() *agenttest.Simulated {
			s.AwaitVoters(3)
			<-time.After(30 * time.Second) // until all have heard from each other
			leader := s.AwaitLeader(10 * time.Second)
			s.Partition(leader)
			time.AfterFunc(4*time.Second, func() { s.Network.Heal() })
			return leader
		}
		ctx, cancel := within(5 * time.Minute)
		defer cancel()
		if _, err := isolateLeader().Cluster.TransferLeadership(ctx, ""); !errors.As(err, new(*membership.UnknownOutcomeError)) {
			t.Errorf("transfer-leadership: %v; want an unknown outcome", err)
		}
		leader := isolateLeader()
		if err := leader.Cluster.Leave(ctx); err != nil {
			t.Fatalf("leave: %v", err)
		}
		leader.Stop()
		s.AwaitAll("the node is not a peer", 10*time.Second, func(other *agenttest.Simulated) bool { return !isPeer(other, leader) })
	})
}
