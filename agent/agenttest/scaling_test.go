package agenttest_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"grapevine/agent/agenttest"
	"grapevine/agent/membership"
	"grapevine/internal/testing/testutil"
)

func TestWritesOutlastVotersThatStopInTurn(t *testing.T) {
	testutil.Slow(t)
	simulate(t, 5, 0, func(t *testing.T, s *agenttest.Simulation) {
		s.AwaitVoters(3)
		edge := s.Add().Joins(s.Nodes[0].Token("edge")).Start()
		<-time.After(15 * time.Second)
		for range 3 {
			s.AwaitLeader(10 * time.Second).Stop()
			<-time.After(20 * time.Second)
		}
		edge.MustSet("app/after", "1")
		if got := edge.Cluster.NodeState(); got.Reachable != 2 || got.Voters != 3 {
			t.Errorf("the edge counts %d of %d voters, want 2 of 3", got.Reachable, got.Voters)
		}
	})
}

func TestStoppedVoterIsListedWithoutItsMovedVote(t *testing.T) {
	testutil.Slow(t)
	simulate(t, 4, 0, func(t *testing.T, s *agenttest.Simulation) {
		<-time.After(15 * time.Second)
		stopped := s.AwaitLeader(time.Minute)
		stopped.Stop()
		<-time.After(30 * time.Second)
		var voters []string
		for _, m := range s.AwaitLeader(time.Minute).Cluster.Members() {
			if m.Role == "voter" {
				voters = append(voters, m.Node)
			}
		}
		if len(voters) != 3 || slices.Contains(voters, stopped.Name) {
			t.Errorf("the voters are %v, want the three other than %s", voters, stopped.Name)
		}
	})
}

func TestFormerVotersNameTheNodesThatHaveTheirVotes(t *testing.T) {
	testutil.Slow(t)
	simulate(t, 5, 0, func(t *testing.T, s *agenttest.Simulation) {
		s.AwaitVoters(3)
		<-time.After(15 * time.Second)
		byRole := map[string][]*agenttest.Simulated{}
		for _, n := range s.Nodes {
			byRole[n.Role()] = append(byRole[n.Role()], n)
		}
		voters, learners := byRole["voter"], byRole["learner"]
		for _, n := range slices.Concat(voters, learners) {
			n.Stop()
			<-time.After(20 * time.Second)
		}
		for _, n := range voters {
			n.Start()
		}
		namesLearners := func(text string) bool {
			return strings.Contains(text, learners[0].Name) && strings.Contains(text, learners[1].Name)
		}
		first := voters[0]
		hasAlarm := func() bool { return slices.ContainsFunc(first.Cluster.NodeState().Alarms, namesLearners) }
		first.Await("an alarm", time.Minute, hasAlarm)
		for _, n := range voters {
			if _, err := n.Set("app/after", "1", 5*time.Second); err == nil || !namesLearners(err.Error()) {
				t.Errorf("a write on %s returned %v, want the names of both former learners", n.Name, err)
			}
		}
		learners[0].Start()
		s.AwaitLeader(time.Minute)
		first.Await("the end of the alarm", time.Minute, func() bool { return first.Leader() != "" && !hasAlarm() })
		first.MustSet("app/after", "2")
	})
}

func TestFreshlyBrokenLinkHasADetourAndMovesNoVotes(t *testing.T) {
	testutil.Slow(t)
	simulate(t, 5, 0, func(t *testing.T, s *agenttest.Simulation) {
		s.AwaitVoters(3)
		<-time.After(15 * time.Second)
		leader := s.Leader()
		follower := func(role string) *agenttest.Simulated {
			return s.Nodes[slices.IndexFunc(s.Nodes, func(n *agenttest.Simulated) bool { return n != leader && n.Role() == role })]
		}
		voter := follower("voter")
		follower("learner").Stop()
		<-time.After(10 * time.Second)
		if via := voter.Cluster.Detour(t.Context(), leader.ID); via != "" {
			t.Errorf("an intact link has the detour %s", via)
		}
		s.Network.Block(voter.IP, leader.IP)
		s.Network.Block(leader.IP, voter.IP)
		if via := voter.Cluster.Detour(t.Context(), leader.ID); via == "" || via == leader.ID {
			t.Errorf("the broken link has the detour %q, want a third node", via)
		}
		for range 30 {
			<-time.After(time.Second)
			if alarms := strings.Join(voter.Cluster.NodeState().Alarms, "\n"); strings.Contains(alarms, "votes may have moved") {
				t.Fatal(alarms)
			}
		}
	})
}

// Raft's leader retries a voter that was away only every ten seconds. The voter serves its old routes meanwhile.
func TestReturningVoterCatchesUpAtOnce(t *testing.T) {
	testutil.Slow(t)
	simulate(t, 3, 0, func(t *testing.T, s *agenttest.Simulation) {
		s.AwaitVoters(3)
		voter := s.Nodes[2]
		for _, away := range []time.Duration{25 * time.Second, 30 * time.Second, 35 * time.Second} {
			voter.Stop()
			<-time.After(away)
			s.Nodes[0].MustSet("app/away", away.String())
			voter.Start()
			voter.Await("the missed change", time.Second, func() bool { return voter.Get("app/away") == away.String() })
			<-time.After(15 * time.Second)
		}
	})
}

func TestMissingVoterIsNamedAfterRestarts(t *testing.T) {
	testutil.Slow(t)
	simulate(t, 3, 0, func(t *testing.T, s *agenttest.Simulation) {
		s.AwaitVoters(3)
		rest, missing := s.Nodes[:2], s.Nodes[2]
		missing.Crash()
		<-time.After(2 * time.Minute)
		for _, n := range rest {
			n.Stop()
			n.Start()
			<-time.After(20 * time.Second)
		}
		isNamed := func(n *agenttest.Simulated) bool {
			absent, _ := n.Cluster.AbsentGateways()
			listed := slices.ContainsFunc(n.Cluster.Members(), func(m membership.Member) bool { return m.Node == missing.Name && m.Status == membership.StatusDead })
			return listed && len(absent) == 1
		}
		s.AwaitAll("the voter is named", time.Second, isNamed)
		ctx, cancel := within(20 * time.Second)
		defer cancel()
		if _, err := rest[0].Cluster.RemoveMember(ctx, missing.Name, false); err != nil {
			t.Fatal(err)
		}
		s.AwaitAll("it is gone", 10*time.Second, func(n *agenttest.Simulated) bool { return len(n.Cluster.Members()) == 2 })
	})
}
