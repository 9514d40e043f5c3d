package agenttest_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"grapevine/agent/agenttest"
	"grapevine/agent/cluster"
	"grapevine/agent/membership"
	"grapevine/internal/testing/testutil"
)

// A new node counts as joining until its table has the cluster's routes and announced instances, however long that takes,
// with and without a leader, and across a restart.
func TestNewNodeJoinsUntilItServes(t *testing.T) {
	testutil.Slow(t)
	for _, quorum := range []bool{true, false} {
		simulate(t, 3, 0, func(t *testing.T, s *agenttest.Simulation) {
			first := s.Nodes[0]
			token := first.Token("edge")
			for i := range 10 {
				first.MustSet(fmt.Sprint("app/", i), `"`+strings.Repeat("x", 100<<10)+`"`)
			}
			first.MustSet("gateway/routes/last", `{"path":"/last","respond":{"body":"x"}}`)
			announce(t, first, "a", `{"address":"http://10.0.1.1:80","path":"/shop"}`)
			first.Await("the announced route", 10*time.Second, func() bool { return first.Gateway.Table().Len() == 2 })
			s.AwaitEqual(10 * time.Second)
			if !quorum {
				s.Nodes[1].Crash()
				s.Nodes[2].Crash()
			}
			s.Network.SetDelay(50*time.Millisecond, 100*time.Millisecond)
			n := s.Add().Joins(token)
			s.Partition(n)
			n.Start()
			<-time.After(time.Minute)
			s.Network.Heal()
			n.Await("admission", time.Minute, func() bool { return n.Cluster.NodeState().Cluster != "" })
			s.Partition(n)
			n.Crash()
			n.Start()
			<-time.After(2 * time.Minute)
			if !n.Cluster.Joining() {
				t.Fatalf("quorum %v: it has finished joining with %d routes, without contact to other nodes", quorum, n.Gateway.Table().Len())
			}
			s.Network.Heal()
			n.Await("the end of joining", time.Minute, func() bool { return !n.Cluster.Joining() })
			if got := n.Gateway.Table().Len(); got != 2 || !n.Cluster.CaughtUp() {
				t.Errorf("quorum %v: it has finished joining with %d of 2 routes", quorum, got)
			}
			n.Stop()
			s.Partition(n)
			if n.Start(); n.Cluster.Joining() {
				t.Error("after a restart with data, it waits for its cluster again")
			}
		})
	}
}

func TestLeaveOnStop(t *testing.T) {
	simulate(t, 1, 0, func(t *testing.T, s *agenttest.Simulation) {
		voter := s.Nodes[0]
		token := voter.Token("edge")
		leaves := func(o *cluster.Options) { o.LeaveOnStop = true }
		for range 3 {
			n := s.Add().Joins(token)
			n.Change = leaves
			n.Start()
		}
		s.AwaitMembers(4)
		for _, n := range s.Nodes[1:] {
			n.Stop()
		}
		for range 400 {
			for _, m := range voter.Cluster.Members() {
				if !m.Self && m.Status == membership.StatusDead {
					t.Fatalf("%s counts as dead", m.Node)
				}
			}
			<-time.After(100 * time.Millisecond)
		}
		if owners := voter.Cluster.Owners(); voter.Alive() != 1 || owners.Freezes > 0 || owners.Orphaned > 0 {
			t.Errorf("%d nodes are alive, and the owners are %+v", voter.Alive(), owners)
		}

		// An edge that still has its disk returns without a token.
		s.Nodes[1].Change = func(o *cluster.Options) { o.LeaveOnStop, o.Join = true, nil }
		s.Nodes[1].Start()
		s.AwaitMembers(2)

		joining := s.Add().Joins(voter.Token("voter"))
		voter.Stop()
		for _, n := range []*agenttest.Simulated{voter, joining, s.Add()} {
			n.Change = leaves
			if err := n.TryStart(); err == nil || !strings.Contains(err.Error(), "only on edges") {
				t.Errorf("%s, which may vote: %v", n.Name, err)
			}
		}
	})
}

func TestEdgeWithExpiredCertificate(t *testing.T) {
	testutil.Slow(t)
	simulate(t, 1, 1, func(t *testing.T, s *agenttest.Simulation) {
		voter, edge := s.Nodes[0], s.Nodes[1]
		voter.MustSet("app/old", "1")
		s.AwaitEqual(10 * time.Second)
		edge.Await("the end of joining", 10*time.Second, edge.Cluster.CaughtUp)
		edge.Stop()
		voter.Stop()
		<-time.After(400 * 24 * time.Hour)
		voter.Start()
		s.AwaitLeader(10 * time.Second)
		voter.MustSet("app/new", "1")

		edge.Start() // with the token of last year
		edge.Await("an alarm", time.Minute, func() bool {
			return hasAlarm(edge, "restart it with --join and a valid token; the last attempt") && hasAlarm(edge, "join token "+edgeToken(t, voter)+": expired")
		})
		if err, ended := edge.Ended(); ended || edge.Get("app/old") == "" || edge.Cluster.Joining() {
			t.Fatalf("with an expired token, it does not serve its data: %v", err)
		}
		edge.Stop()

		s.Partition(edge)
		edge.Joins(voter.Token("voter")).Start()
		<-time.After(10 * time.Minute)
		s.Network.Heal()
		edge.Await("the new key", time.Minute, func() bool { return edge.Get("app/new") != "" })
		if hasAlarm(edge, "certificate") || edge.Role() != "edge" {
			t.Errorf("it is a %s with the alarms %q", edge.Role(), edge.Cluster.NodeState().Alarms)
		}
	})
}

// edgeToken returns the id of a cluster's only join token.
func edgeToken(t *testing.T, n *agenttest.Simulated) string {
	tokens, err := n.Cluster.Tokens(t.Context())
	if err != nil || len(tokens) != 1 {
		t.Fatalf("tokens: %v, %v", tokens, err)
	}
	return tokens[0].ID
}

// Gossip doesn't work at first for a node that was off while the gossip key was replaced. It still learns that it is behind.
func TestNodeWithAnOldGossipKeyKnowsThatItIsBehind(t *testing.T) {
	simulate(t, 1, 1, func(t *testing.T, s *agenttest.Simulation) {
		voter, edge := s.Nodes[0], s.Nodes[1]
		edge.Await("the end of joining", 10*time.Second, edge.Cluster.CaughtUp)
		edge.Stop()
		rotate(t, voter, 30*time.Second)
		voter.MustSet("app/a", "1")
		edge.Start()
		edge.Await("the news", 3*time.Second, func() bool { return edge.Cluster.Behind() || edge.Cluster.CaughtUp() })
		edge.Await("the data", cluster.CatchUpTime, func() bool { return edge.Cluster.CaughtUp() && edge.Get("app/a") == "1" })
	})
}

func TestVoterStaysIfTheQuorumNeedsIt(t *testing.T) {
	simulate(t, 3, 0, func(t *testing.T, s *agenttest.Simulation) {
		leader := s.AwaitLeader(10 * time.Second)
		followers := slices.DeleteFunc(slices.Clone(s.Nodes), func(n *agenttest.Simulated) bool { return n == leader })
		followers[0].Crash()
		leader.Await("the failure", 10*time.Second, func() bool { return leader.Cluster.NodeState().Reachable == 2 })
		for _, n := range []*agenttest.Simulated{followers[1], leader} {
			if err := n.Cluster.Leave(t.Context()); err == nil || !strings.Contains(err.Error(), followers[0].Name+" can't be reached") {
				t.Errorf("%s leaves: %v", n.Name, err)
			}
		}
		leader.MustSet("app/a", "1")
	})
}

// The other nodes keep the hidden keys of a dead node for an hour, and pass them on. A new node doesn't serve them.
func TestExpiredInstancesDoNotReturnOnANewNode(t *testing.T) {
	testutil.Slow(t)
	simulate(t, 1, 2, func(t *testing.T, s *agenttest.Simulation) {
		voter, dead := s.Nodes[0], s.Nodes[2]
		announce(t, dead, "a", `{"address":"http://10.0.1.1:80","path":"/shop"}`)
		s.AwaitAll("the instance", 10*time.Second, func(n *agenttest.Simulated) bool { return instanceState(n, "a") != "" })
		dead.Crash()
		s.AwaitAll("its end", 5*time.Minute, func(n *agenttest.Simulated) bool { return instanceState(n, "a") == "" })
		n := s.Add().Joins(voter.Token("edge")).Start()
		for range 30 {
			if <-time.After(time.Second); instanceState(n, "a") != "" {
				t.Fatalf("the instance is %s", instanceState(n, "a"))
			}
		}
	})
}
