package agenttest_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"grapevine/agent/agenttest"
	"grapevine/agent/cluster"
	"grapevine/agent/events"
	"grapevine/agent/membership"
	"grapevine/agent/operation"
	"grapevine/internal/testing/memnet"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
	"grapevine/kv/consensus"
)

// leaderAndFollowers returns the leader and the other voters.
func leaderAndFollowers(s *agenttest.Simulation) (leader *agenttest.Simulated, followers []*agenttest.Simulated) {
	leader = s.AwaitLeader(10 * time.Second)
	for _, n := range s.Nodes {
		if n != leader && n.Role() == "voter" {
			followers = append(followers, n)
		}
	}
	return leader, followers
}

func cutBetween(s *agenttest.Simulation, a, b *agenttest.Simulated) {
	s.Network.Block(a.IP, b.IP)
	s.Network.Block(b.IP, a.IP)
}

func awaitServed(n *agenttest.Simulated, rev kv.Rev, within time.Duration) {
	n.Await("revision "+rev.String(), within, func() bool { return n.Gateway.Table().Rev().Compare(rev) >= 0 })
}

func awaitAlarm(n *agenttest.Simulated, part string, within time.Duration) {
	n.Await("an alarm with "+part, within, func() bool { return hasAlarm(n, part) }, func() any { return n.Cluster.NodeState().Alarms })
}

func awaitNoAlarms(s *agenttest.Simulation) {
	s.AwaitAll("the end of the alarms", time.Minute, func(n *agenttest.Simulated) bool { return len(n.Cluster.NodeState().Alarms) == 0 })
}

// simulateWithEvents runs one voter and its edges. Only nodes with a listener for clients take part in events.
func simulateWithEvents(t *testing.T, edges int, f func(t *testing.T, s *agenttest.Simulation)) {
	inFakeTime(t, func(t *testing.T) {
		s := agenttest.NewSimulation(t, memnet.New(1), "10.0.0")
		for i := range 1 + edges {
			n := s.Add()
			n.Change = func(o *cluster.Options) { o.Addresses = map[string]string{"http": n.IP + ":8080"} }
			if i > 0 {
				n.Joins(s.Nodes[0].Token("edge"))
			}
			n.Start()
			s.AwaitLeader(20 * time.Second)
		}
		s.AwaitMembers(1 + edges)
		f(t, s)
	})
}

func awaitEvent(n *agenttest.Simulated, kind string, about *agenttest.Simulated) {
	n.Await("the event "+kind, time.Minute, func() bool {
		return slices.ContainsFunc(n.Events(), func(e events.Event) bool { return string(e.Kind) == kind && e.Subject.NodeID == about.ID })
	}, func() any { return n.Events() })
}

// A server that loses only its link to the leader gets the changes from the others, and keeps its place in Raft across a
// restart in that state.
func TestServerWithoutLinkToTheLeaderCatchesUp(t *testing.T) {
	testutil.Slow(t)
	faults := map[string]func(s *agenttest.Simulation, leader, f *agenttest.Simulated){
		"cut":     cutBetween,
		"one way": func(s *agenttest.Simulation, leader, f *agenttest.Simulated) { s.Network.Block(f.IP, leader.IP) },
		"large packets": func(s *agenttest.Simulation, leader, f *agenttest.Simulated) {
			s.Network.SetLink(leader.IP, f.IP, memnet.Link{MTU: 1280})
		},
	}
	for name, fault := range faults {
		for _, role := range []string{"voter", "learner"} {
			t.Run(name+"/"+role, func(t *testing.T) {
				if role == "learner" {
					testutil.Slow(t)
				}
				simulate(t, 4, 0, func(t *testing.T, s *agenttest.Simulation) {
					leader := s.AwaitLeader(10 * time.Second)
					var f *agenttest.Simulated
					leader.Await("a "+role, time.Minute, func() bool {
						i := slices.IndexFunc(s.Nodes, func(n *agenttest.Simulated) bool { return n != leader && n.Role() == role })
						f = s.Nodes[max(i, 0)]
						return i >= 0
					})
					f.Stop()
					server := consensus.ServerIn(f.File("raft"))
					awaitServed(f.Start(), leader.MustSet("app/before", "1"), 20*time.Second)

					fault(s, leader, f)
					awaitServed(f, leader.MustSet("gateway/routes/r", respond("/r", strings.Repeat("x", 3000))), 10*time.Second)
					f.Crash()
					awaitServed(f.Start(), leader.MustSet("app/after", "3"), 20*time.Second)

					s.Network.Heal()
					s.Network.SetLink(leader.IP, f.IP, memnet.Link{})
					s.AwaitLeader(30 * time.Second)
					f.MustSet("app/healed", "4")
					s.AwaitEqual(20 * time.Second)
					if f.Role() != role {
						t.Errorf("it is a %s, want a %s", f.Role(), role)
					}
					f.Stop()
					if got := consensus.ServerIn(f.File("raft")); got != server || got == "" {
						t.Errorf("its server id is %q, want %q", got, server)
					}
				})
			})
		}
	}
}

// A voter whose history is too short for a delta gets a snapshot from another voter. That doesn't cost it its id either.
func TestVoterWithoutLinkToTheLeaderTakesASnapshot(t *testing.T) {
	inFakeTime(t, func(t *testing.T) {
		s := agenttest.NewSimulation(t, memnet.New(1), "10.0.0")
		s.History = 1 << 10
		s.Grow(3, "voter")
		s.AwaitVoters(3)
		<-time.After(2 * time.Second) // for the roles in gossip
		leader, followers := leaderAndFollowers(s)
		f := followers[0]
		f.Stop()
		server := consensus.ServerIn(f.File("raft"))
		cutBetween(s, leader, f)
		var rev kv.Rev
		for i := range 10 {
			rev = leader.MustSet(fmt.Sprint("app/", i), strings.Repeat("x", 1000))
		}
		awaitServed(f.Start(), rev, 30*time.Second)
		if f.Cluster.Counts().Snapshots == 0 {
			t.Error("it has received no snapshot")
		}
		f.Stop()
		f.Start().Stop()
		if got := consensus.ServerIn(f.File("raft")); got != server {
			t.Errorf("its server id is %q, want %q", got, server)
		}
	})
}

func TestNodeWithoutLinkToTheLeaderNamesAnother(t *testing.T) {
	testutil.Extended(t)
	simulate(t, 3, 1, func(t *testing.T, s *agenttest.Simulation) {
		leader, followers := leaderAndFollowers(s)
		cut, other := []*agenttest.Simulated{followers[0], s.Nodes[3]}, followers[1]
		for _, n := range cut {
			n.MustSet("app/a", n.Name)
			cutBetween(s, leader, n)
		}
		for _, n := range cut {
			awaitAlarm(n, "can't reach the leader "+leader.Name+", so its writes fail; send them to node "+other.Name, time.Minute)
			_, err := n.Set("app/a", "cut", 10*time.Second)
			if want := fmt.Sprintf("can't reach the leader %s; node %s can", leader.Name, other.Name); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: got %v, want %q", n.Name, err, want)
			}
			if errors.As(err, new(*membership.UnknownOutcomeError)) && errors.As(err, new(*membership.NoQuorumError)) {
				t.Errorf("%s: %v also says that nothing was changed", n.Name, err)
			}
		}
		other.MustSet("app/a", "other")
		s.Network.Heal()
		awaitNoAlarms(s)
	})
}

// The last edge reaches only another one that can't reach the leader either.
func TestNodeFarFromTheLeaderSaysSo(t *testing.T) {
	simulate(t, 1, 3, func(t *testing.T, s *agenttest.Simulation) {
		for i, a := range s.Nodes {
			for _, b := range s.Nodes[min(i+2, len(s.Nodes)):] {
				cutBetween(s, a, b)
			}
		}
		<-time.After(time.Minute)
		last := s.Nodes[3]
		awaitServed(last, s.Nodes[0].MustSet("app/a", "1"), 30*time.Second)
		if _, err := last.Set("app/a", "2", 10*time.Second); err == nil || !strings.Contains(err.Error(), "0 of 1 voters can be reached, not node-1") {
			t.Errorf("got %v", err)
		}
	})
}

func TestNodeThatAcceptsNoTCPIsReported(t *testing.T) {
	simulateWithEvents(t, 2, func(t *testing.T, s *agenttest.Simulation) {
		leader, x, other := s.Nodes[0], s.Nodes[1], s.Nodes[2]
		s.Network.Host(x.IP).BlockTCP(true)
		// The alarm comes 20 s after the first check of x. A round takes about 2 s, and checks one of the two edges at random.
		awaitAlarm(leader, "node "+x.Name+" counts as alive, but doesn't respond", 80*time.Second)
		awaitAlarm(other, "node "+x.Name+" counts as alive, but doesn't respond", time.Minute)
		awaitAlarm(x, "other nodes can't connect to node "+x.Name, time.Minute)
		awaitEvent(leader, "node.unreachable", x)
		s.Network.Host(x.IP).BlockTCP(false)
		awaitNoAlarms(s)
		awaitEvent(leader, "node.reachable", x)
	})
}

func TestLeaderThatAcceptsNoTCPHandsOver(t *testing.T) {
	testutil.Extended(t)
	for _, isAlsoCut := range []bool{false, true} {
		t.Run(fmt.Sprint("also cut from a follower ", isAlsoCut), func(t *testing.T) {
			simulate(t, 3, 0, func(t *testing.T, s *agenttest.Simulation) {
				leader, followers := leaderAndFollowers(s)
				s.Network.Host(leader.IP).BlockTCP(true)
				limit := 90 * time.Second
				if isAlsoCut {
					cutBetween(s, leader, followers[1])
					// Each round finds the cut with a chance of a half. Until then, it may wait 8 s for that follower's probe.
					limit = 5 * time.Minute
				}
				followers[0].Await("another leader", limit, func() bool { return followers[0].Cluster.Leads() || followers[1].Cluster.Leads() })
				awaitServed(leader, followers[0].MustSet("app/a", "1"), 20*time.Second)
			})
		})
	}
}

func TestNodeThatStaysBehindIsReported(t *testing.T) {
	simulateWithEvents(t, 1, func(t *testing.T, s *agenttest.Simulation) {
		leader, edge := s.Nodes[0], s.Nodes[1]
		s.Network.SetLink(leader.IP, edge.IP, memnet.Link{MTU: 1280})
		leader.MustSet("gateway/routes/r", respond("/r", strings.Repeat("x", 3000)))
		<-time.After(12 * time.Second)
		for _, n := range s.Nodes {
			members := n.Cluster.Members()
			m := members[slices.IndexFunc(members, func(m membership.Member) bool { return m.ID == edge.ID })]
			if m.Lag != 1 || m.LagMs < 10_000 || m.LagMs > 12_000 {
				t.Errorf("after 12 s, %s reports a lag of %d revisions and %d ms", n.Name, m.Lag, m.LagMs)
			}
		}
		awaitAlarm(edge, "node "+edge.Name+" is behind", 10*time.Second)
		awaitAlarm(leader, "node "+edge.Name, time.Minute) // handshakes are large too, so it may be unreachable
		s.Network.SetLink(leader.IP, edge.IP, memnet.Link{})
		s.AwaitEqual(30 * time.Second)
		awaitNoAlarms(s)
	})
}

// This link is too slow to deliver the write in a minute, but calls succeed.
func TestOthersReportANodeThatIsBehind(t *testing.T) {
	testutil.Extended(t)
	simulateWithEvents(t, 1, func(t *testing.T, s *agenttest.Simulation) {
		leader, edge := s.Nodes[0], s.Nodes[1]
		s.Network.SetLink(leader.IP, edge.IP, memnet.Link{BitsPerSecond: 100_000})
		writeLarge(t, leader, "a", 1_200_000)
		awaitAlarm(leader, "node "+edge.Name+" is behind", time.Minute)
		awaitEvent(leader, "node.behind", edge)
		s.Network.SetLink(leader.IP, edge.IP, memnet.Link{})
		awaitNoAlarms(s)
		awaitEvent(leader, "node.current", edge)
	})
}

// Restarts, deaths and new nodes are no faults of links.
func TestOrdinaryChangesRaiseNoAlarm(t *testing.T) {
	testutil.Slow(t)
	simulate(t, 3, 2, func(t *testing.T, s *agenttest.Simulation) {
		token := s.Nodes[0].Token("edge")
		for second := range 150 {
			switch second {
			case 5:
				s.Nodes[3].Crash()
			case 50:
				s.AwaitLeader(10 * time.Second).Stop()
			case 100:
				for _, n := range s.Nodes {
					if !n.Up() {
						n.Start()
					}
				}
				s.Add().Joins(token).Start()
			}
			s.Nodes[4].MustSet("app/a", fmt.Sprint(second))
			<-time.After(time.Second)
			for _, n := range s.Nodes {
				if n.Up() && len(n.Cluster.NodeProblems()) > 0 || n.Up() && hasAlarm(n, "can't reach the leader") {
					t.Fatalf("second %d: %s has %q", second, n.Name, n.Cluster.NodeState().Alarms)
				}
			}
		}
	})
}

// With eight nodes, the learners' places are taken when the voter returns, so the leader never calls it again.
func TestVoterThatWasRemovedWhileAwayBecomesAnEdge(t *testing.T) {
	testutil.Slow(t)
	simulate(t, 8, 0, func(t *testing.T, s *agenttest.Simulation) {
		leader, followers := leaderAndFollowers(s)
		away := followers[0]
		away.Crash()
		leader.Await("its removal", 3*time.Minute, func() bool { return !isPeer(leader, away) })
		<-time.After(30 * time.Second)
		away.Start()
		away.Await("the leader", time.Minute, func() bool { return away.Leader() == leader.Name && away.Role() == "edge" })
		away.MustSet("app/a", "1")
	})
}

func TestNodeWithoutLinkToTheLeaderConfirms(t *testing.T) {
	simulate(t, 3, 1, func(t *testing.T, s *agenttest.Simulation) {
		leader, followers := leaderAndFollowers(s)
		cutBetween(s, leader, followers[0])
		cutBetween(s, leader, s.Nodes[3])
		for _, asked := range []*agenttest.Simulated{leader, followers[1]} {
			ctx, cancel := context.WithTimeout(t.Context(), 15*time.Second)
			r := asked.Cluster.Await(ctx, asked.MustSet("gateway/routes/r", respond("/r", asked.ID)), operation.Everybody)
			cancel()
			if r.Nodes != 4 || !s.Equal() {
				t.Errorf("got %+v, want that 4 nodes have the change", r)
			}
		}
		time.Sleep(time.Second)
		for _, asked := range []*agenttest.Simulated{leader, followers[0]} {
			for _, m := range asked.Cluster.Members() {
				if m.Lag > 0 {
					t.Errorf("%s seems to %s to be %d revisions behind", m.Node, asked.ID, m.Lag)
				}
			}
		}
	})
}
