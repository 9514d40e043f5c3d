package agenttest_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"grapevine/agent/agenttest"
	"grapevine/agent/cluster"
	"grapevine/agent/membership"
	"grapevine/agent/nodeauth"
	"grapevine/internal/testing/memnet"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

func within(d time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.Background(), d)
}

// Two clusters on one network never mix, even if a node of one gets an address of the other.
func TestTwoClustersNeverMix(t *testing.T) {
	testutil.Slow(t)
	inFakeTime(t, func(t *testing.T) {
		network := memnet.New(1)
		network.SetDelay(200*time.Microsecond, 2*time.Millisecond)
		one := agenttest.Simulate(t, network, 3)
		two := agenttest.NewSimulation(t, network, "10.0.1")
		two.Grow(2, "voter")
		one.Nodes[0].MustSet("app/who", `"one"`)
		two.Nodes[0].MustSet("app/who", `"two"`)
		two.AwaitEqual(2 * time.Second)

		// The third node of the first cluster crashes, and a new node of the second cluster gets its address.
		one.AwaitEqual(2 * time.Second)
		one.Nodes[2].Crash()
		newcomer := two.Add().Joins(two.Nodes[0].Token("voter"))
		newcomer.IP = one.Nodes[2].IP
		newcomer.Start()
		// An operator also tells the new node to contact the first cluster.
		newcomer.Await("to be in its cluster", 10*time.Second, func() bool { return newcomer.Alive() == 3 })
		ctx, cancel := within(5 * time.Second)
		defer cancel()
		if err := newcomer.Cluster.Join(ctx, []string{one.Nodes[0].IP + ":7946"}); err == nil {
			t.Error("a node of another cluster was accepted as a member")
		}
		<-time.After(2 * time.Minute)
		for who, s := range map[string]*agenttest.Simulation{`"one"`: one, `"two"`: two} {
			for _, n := range s.Nodes {
				if !n.Up() {
					continue
				}
				if got := n.Get("app/who"); got != who {
					t.Errorf("cluster %s, %s: app/who is %s", who, n.Name, got)
				}
				for _, m := range n.Cluster.Members() {
					if !isOf(s, m.ID) {
						t.Errorf("cluster %s, %s: has the foreign member %s at %s", who, n.Name, m.ID, m.Address)
					}
				}
				if alarms := n.Cluster.NodeState().Alarms; len(alarms) > 0 {
					t.Errorf("%s %s: %q", who, n.Name, alarms)
				}
			}
		}
	})
}

func isOf(s *agenttest.Simulation, id string) bool {
	for _, n := range s.Nodes {
		if n.ID == id {
			return true
		}
	}
	return false
}

// Commands that would take a vote which is needed, or which doesn't exist, change nothing.
func TestRefusedRemovalsChangeNothing(t *testing.T) {
	simulate(t, 2, 1, func(t *testing.T, s *agenttest.Simulation) {
		voter := s.Nodes[0]
		learner := s.Nodes[1]
		edge := s.Nodes[2]
		<-time.After(10 * time.Second)
		if err := voter.Cluster.Demote(t.Context(), learner.ID); err != nil {
			t.Fatal(err)
		}
		before := voter.MustSet("app/a", "1")
		for _, err := range []error{forceLeave(t.Context(), learner.Cluster, voter.ID, true), voter.Cluster.Demote(t.Context(), edge.Name)} {
			if !errors.As(err, new(*membership.RefusedError)) {
				t.Errorf("got %v; want a refusal", err)
			}
		}
		if after := learner.MustSet("app/a", "2"); after != before.Next() {
			t.Errorf("revision %s follows %s", after, before)
		}
	})
}

// The only voter can't wait for a second one, because a cluster of two nodes never keeps two.
func TestLearnerReplacesOnlyVoter(t *testing.T) {
	for name, command := range map[string]func(ctx context.Context, voter, learner *agenttest.Simulated) error{
		"leave": func(ctx context.Context, voter, _ *agenttest.Simulated) error { return voter.Cluster.Leave(ctx) },
		"demote": func(ctx context.Context, voter, _ *agenttest.Simulated) error {
			return voter.Cluster.Demote(ctx, voter.ID)
		},
		"revoke": func(ctx context.Context, voter, learner *agenttest.Simulated) error {
			return forceLeave(ctx, learner.Cluster, voter.ID, true)
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, 2, 0, func(t *testing.T, s *agenttest.Simulation) {
				voter := s.Nodes[0]
				learner := s.Nodes[1]
				<-time.After(10 * time.Second)
				ctx, cancel := within(10 * time.Second)
				defer cancel()
				if err := command(ctx, voter, learner); err != nil {
					t.Fatal(err)
				}
				voter.Crash()
				<-time.After(10 * time.Second)
				learner.MustSet("app/a", "1")
			})
		})
	}
}

// A revoked node gets no further changes, and can't join again.
func TestRevokedNodeIsExcluded(t *testing.T) {
	testutil.Extended(t)
	simulate(t, 3, 1, func(t *testing.T, s *agenttest.Simulation) {
		out := s.Nodes[3]
		s.Nodes[0].MustSet("app/a", "1")
		s.AwaitEqual(2 * time.Second)
		ctx, cancel := within(10 * time.Second)
		defer cancel()
		if _, err := s.Nodes[1].Cluster.RemoveMember(ctx, out.ID, true); err != nil {
			t.Fatal(err)
		}
		<-time.After(5 * time.Second)
		s.Nodes[0].MustSet("app/secret", "2")
		<-time.After(time.Minute)
		if got := out.Get("app/secret"); got != "" {
			t.Errorf("the revoked node has a later change: %s", got)
		}
		if _, err := out.Set("app/a", "3", 10*time.Second); err == nil {
			t.Error("the revoked node can still write")
		}
		for _, n := range s.Nodes[:3] {
			if alive := n.Alive(); alive != 3 {
				t.Errorf("%s sees %d alive", n.Name, alive)
			}
		}
		out.Crash()
		out.Start()
		<-time.After(time.Minute)
		if got := out.Get("app/secret"); got != "" {
			t.Errorf("after a restart the revoked node has a later change: %s", got)
		}
		if alive := s.Nodes[0].Alive(); alive != 3 {
			t.Errorf("after the restart of the revoked node %s sees %d alive", s.Nodes[0].Name, alive)
		}
	})
}

// A voter leaves Raft before its revocation is written, and so never receives that change.
func TestRevokedVoterIsUnready(t *testing.T) {
	simulate(t, 3, 0, func(t *testing.T, s *agenttest.Simulation) {
		out := s.Nodes[2]
		<-time.After(10 * time.Second)
		ctx, cancel := within(10 * time.Second)
		defer cancel()
		if _, err := s.Nodes[1].Cluster.RemoveMember(ctx, out.ID, true); err != nil {
			t.Fatal(err)
		}
		wasTold := out.Cluster.Revoked()
		<-time.After(time.Second)
		out.Crash()
		out.Start()
		if !wasTold || !out.Cluster.Revoked() {
			t.Errorf("it knows of its revocation: %t, and after a restart: %t", wasTold, out.Cluster.Revoked())
		}
	})
}

// A voter and an edge leave, and disappear from the members and from raft.
func TestLeave(t *testing.T) {
	simulate(t, 4, 1, func(t *testing.T, s *agenttest.Simulation) {
		for _, n := range []*agenttest.Simulated{s.AwaitLeader(10 * time.Second), edgeOf(s)} {
			ctx, cancel := within(10 * time.Second)
			if err := n.Cluster.Leave(ctx); err != nil {
				t.Fatalf("%s: %v", n.Name, err)
			}
			cancel()
			<-n.Left()
			n.Stop()
			s.AwaitAll("the node is not a member", 10*time.Second, func(other *agenttest.Simulated) bool {
				return status(other, n) == membership.StatusLeft || status(other, n) == ""
			})
			s.AwaitAll("the node is not a peer", 10*time.Second, func(other *agenttest.Simulated) bool { return !isPeer(other, n) })
		}
		s.AwaitLeader(10*time.Second).MustSet("app/a", "1")
		s.AwaitEqual(2 * time.Second)

		// A node that has left does not join again unless it is told to.
		left := s.Nodes[0]
		for _, n := range s.Nodes {
			if !n.Up() {
				left = n
			}
		}
		left.Joins(nodeauth.Token{}).Change = func(o *cluster.Options) { o.Join = nil }
		left.Start()
		<-time.After(time.Minute)
		if _, err := left.Set("app/a", "2", time.Second); err == nil || !strings.Contains(err.Error(), "has left") {
			t.Errorf("a node that has left can write: %v", err)
		}
	})
}

func edgeOf(s *agenttest.Simulation) *agenttest.Simulated {
	for _, n := range s.Nodes {
		if n.Up() && n.Role() != "voter" {
			return n
		}
	}
	return nil
}

func status(by, of *agenttest.Simulated) string {
	for _, m := range by.Cluster.Members() {
		if m.ID == of.ID {
			return m.Status
		}
	}
	return ""
}

func isPeer(by, of *agenttest.Simulated) bool {
	ctx, cancel := within(time.Second)
	defer cancel()
	peers, err := by.Cluster.Peers(ctx)
	for _, p := range peers {
		if p.ID == of.ID {
			return true
		}
	}
	return err != nil
}

// force-leave removes a dead node, and refuses to remove a live one.
func TestForceLeave(t *testing.T) {
	simulate(t, 4, 0, func(t *testing.T, s *agenttest.Simulation) {
		dead := s.Nodes[0]
		ctx, cancel := within(5 * time.Minute)
		defer cancel()
		var refused *membership.RefusedError
		if _, err := s.Nodes[1].Cluster.RemoveMember(ctx, dead.Name, false); !errors.As(err, &refused) {
			t.Errorf("force-leave of a live node: %v", err)
		}
		dead.Crash()
		by := s.Nodes[1]
		by.Await("the node is dead", time.Minute, func() bool { return status(by, dead) == membership.StatusDead })
		if _, err := by.Cluster.RemoveMember(ctx, dead.Name, false); err != nil {
			t.Fatal(err)
		}
		s.AwaitAll("the node is not a member", 10*time.Second, func(n *agenttest.Simulated) bool {
			return status(n, dead) != membership.StatusDead && !isPeer(n, dead)
		})
		var missing *membership.NotFoundError
		if _, err := by.Cluster.RemoveMember(ctx, "nobody", false); !errors.As(err, &missing) {
			t.Errorf("force-leave of a missing node: %v", err)
		}
	})
}

// A host that lost its disk comes back as a new node with the same name. force-leave removes the dead node, with and
// without a revocation, and keeps the live one.
func TestForceLeaveOfReplacedHost(t *testing.T) {
	testutil.Slow(t)
	for _, revoke := range []bool{false, true} {
		t.Run(fmt.Sprintf("revoke %t", revoke), func(t *testing.T) {
			simulate(t, 3, 0, func(t *testing.T, s *agenttest.Simulation) {
				back, by := s.Nodes[2], s.Nodes[0]
				token, old := by.Token("voter"), back.ID
				back.Crash()
				back.Wipe(token).Start()
				find := func(id string) (m membership.Member) {
					for _, m := range by.Cluster.Members() {
						if m.ID == id {
							return m
						}
					}
					return m
				}
				by.Await("the old node is dead and the new one alive", time.Minute, func() bool {
					return find(old).Status == membership.StatusDead && find(back.ID).Status == membership.StatusAlive
				})
				ctx, cancel := within(time.Minute)
				defer cancel()
				if _, err := by.Cluster.RemoveMember(ctx, back.Name, revoke); err != nil {
					t.Fatal(err)
				}
				s.AwaitVoters(3)
				by.Await("the new node is a voter", time.Minute, func() bool { return find(back.ID).Role == "voter" })
				by.Await("the old node is removed", time.Minute, func() bool { return find(old).Status != membership.StatusDead })
			})
		})
	}
}

// A node that has founded a cluster, and has keys, joins another cluster only with --adopt, which discards these
// keys.
func TestAdopt(t *testing.T) {
	inFakeTime(t, func(t *testing.T) {
		network := memnet.New(1)
		one := agenttest.Simulate(t, network, 2)
		one.Nodes[0].MustSet("app/who", `"one"`)
		other := agenttest.NewSimulation(t, network, "10.0.1")
		other.Grow(1, "voter")
		n := other.Nodes[0]
		n.MustSet("app/who", `"other"`)
		n.MustSet("app/mine", "1")
		n.Stop()
		n.Joins(one.Nodes[0].Token("voter"))
		if err := n.TryStart(); err == nil || !strings.Contains(err.Error(), "--adopt") {
			t.Fatalf("without --adopt: %v", err)
		}
		n.Change = func(o *cluster.Options) { o.Adopt = true }
		n.Start()
		bare := make(chan bool, 1)
		go func(store *kv.Store) { // reports whether the key disappears before it gets its new value
			for {
				changed := store.Changed()
				who, _ := store.View().Get("app/who")
				if string(who.Value) != `"other"` {
					bare <- len(who.Value) == 0
					return
				}
				<-changed
			}
		}(n.Store)
		n.Await("the new cluster's keys", 10*time.Second, func() bool { return n.Get("app/who") == `"one"` })
		if <-bare {
			t.Error("for a moment the key did not exist")
		}
		if got := n.Get("app/mine"); got != "" {
			t.Errorf("it still has a key of its old cluster: %s", got)
		}
		for _, member := range one.Nodes {
			member.Await("the newcomer", 10*time.Second, func() bool { return member.Alive() == 3 })
		}
		one.AwaitVoters(3) // the new node has become a voter
		n.MustSet("app/who", `"all"`)
		one.Nodes[1].Await("the change", 5*time.Second, func() bool { return one.Nodes[1].Get("app/who") == `"all"` })
		// The same flags have no effect at the next start.
		n.Stop()
		n.Start()
		n.MustSet("app/again", "1")
		one.Nodes[0].Await("the change", 5*time.Second, func() bool { return one.Nodes[0].Get("app/again") == "1" })
	})
}

// A node crashes after it has become a member of another cluster, but before it has received that cluster's state. It
// keeps serving its own state, and continues the adoption after the restart.
func TestAdoptionContinuesAfterCrash(t *testing.T) {
	inFakeTime(t, func(t *testing.T) {
		network := memnet.New(1)
		one := agenttest.Simulate(t, network, 2)
		one.Nodes[0].MustSet("app/who", `"one"`)
		other := agenttest.NewSimulation(t, network, "10.0.1")
		other.Grow(1, "voter")
		n := other.Nodes[0]
		n.MustSet("app/who", `"other"`)
		n.Stop()
		dials := 0
		n.Joins(one.Nodes[0].Token("edge")).Change = func(o *cluster.Options) {
			dial := o.Port.Dial
			o.Adopt, o.Port.Dial = true, func(ctx context.Context, address string) (net.Conn, error) {
				if dials++; dials > 1 {
					return nil, errors.New("cut off")
				}
				return dial(ctx, address)
			}
		}
		n.Start()
		n.Await("to be let in", 10*time.Second, func() bool {
			_, err := n.Set("app/who", `"x"`, time.Millisecond)
			return err != nil && strings.Contains(err.Error(), "is replacing its state")
		})
		<-time.After(time.Minute)
		if got := n.Get("app/who"); got != `"other"` {
			t.Errorf("before it has received the new state, app/who is %s", got)
		}
		n.Crash()
		n.Change = func(o *cluster.Options) { o.Join = nil }
		n.Start()
		n.Await("the new cluster's keys", 30*time.Second, func() bool { return n.Get("app/who") == `"one"` })
		n.MustSet("app/who", `"all"`)
		one.Nodes[1].Await("the change", 5*time.Second, func() bool { return one.Nodes[1].Get("app/who") == `"all"` })
		if alarms := one.Nodes[0].Cluster.NodeState().Alarms; len(alarms) > 0 {
			t.Errorf("alarms %q", alarms)
		}
	})
}

// A node that joined with an edge token can't become a voter, even if its options request it.
func TestEdgeTokenAllowsNoVoter(t *testing.T) {
	testutil.Extended(t)
	simulate(t, 3, 0, func(t *testing.T, s *agenttest.Simulation) {
		edge := s.Add().Joins(s.Nodes[0].Token("edge")).Start()
		edge.Await("to be in", 10*time.Second, func() bool { return edge.Alive() == 4 })
		if edge.Role() != "edge" {
			t.Errorf("it is a %s", edge.Role())
		}
		ctx, cancel := within(30 * time.Second)
		defer cancel()
		var refused *membership.RefusedError
		if err := s.Nodes[0].Cluster.Promote(ctx, edge.ID); !errors.As(err, &refused) {
			t.Errorf("promoting an edge: %v", err)
		}
		<-time.After(time.Minute)
		if edge.Role() != "edge" || isPeer(s.Nodes[0], edge) {
			t.Error("the edge takes part in raft")
		}
		edge.MustSet("app/a", "1") // any node may write configuration

		bold := s.Add().Joins(s.Nodes[0].Token("edge"))
		bold.Change = func(o *cluster.Options) { o.Role = nodeauth.Voter }
		bold.Start()
		bold.Await("to be refused", 30*time.Second, func() bool { _, ended := bold.Ended(); return ended })
		if err, _ := bold.Ended(); err == nil || !strings.Contains(err.Error(), "edge") {
			t.Errorf("an edge token for a node that wants to vote: %v", err)
		}
	})
}

// forceLeave removes a node, and ignores which members were not told.
func forceLeave(ctx context.Context, by *cluster.Node, node string, revoke bool) error {
	_, err := by.RemoveMember(ctx, node, revoke)
	return err
}
