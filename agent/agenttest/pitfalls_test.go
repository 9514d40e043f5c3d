package agenttest_test

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"grapevine/agent"
	"grapevine/agent/agenttest"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

// The numbers in the names of the tests belong to the list of known problems in
// docs/design/replication.md#known-pitfalls.

// A node leaves, rejoins and writes within one interval of gossip. All nodes have its new value, and none
// invents a delete.
func TestPitfall11LeaveRejoinWriteInOneTick(t *testing.T) {
	simulate(t, 3, 1, func(t *testing.T, s *agenttest.Simulation) {
		n := s.Nodes[3]
		announce(t, n, "old", "1")
		awaitState(t, s, "old", "active", 5*time.Second)
		for round := range 3 {
			n.Stop()
			n.Start()
			announce(t, n, "new", fmt.Sprint(round))
			if err := ownKeys(t, n).Withdraw(instances + "old"); err != nil {
				t.Fatal(err)
			}
			s.AwaitAll("the new value", 10*time.Second, func(other *agenttest.Simulated) bool {
				return other.Get(instances+"new") == fmt.Sprint(round) && instanceState(other, "new") == "active" && instanceState(other, "old") == ""
			})
		}
		checkFor(t, s, time.Minute, func(other *agenttest.Simulated) error {
			if got := instanceState(other, "new"); got != "active" {
				return fmt.Errorf("the instance is %q", got)
			}
			return nil
		})
	})
}

// The instances of an unreachable node are kept as orphans. Within a second after it is reachable again, they
// are active, including new ones.
func TestPitfall12BackAfterABlip(t *testing.T) {
	testutil.Slow(t)
	simulate(t, 3, 2, func(t *testing.T, s *agenttest.Simulation) {
		n := s.Nodes[4]
		announce(t, n, "one", "1")
		awaitState(t, s, "one", "active", 5*time.Second)
		s.Partition(n)
		checkFor(t, s, 40*time.Second, func(other *agenttest.Simulated) error {
			if instanceState(other, "one") == "" {
				return errors.New("the instance is gone")
			}
			return nil
		})
		if got := instanceState(s.Nodes[0], "one"); got != "orphaned" {
			t.Errorf("after 40 s the instance is %q", got)
		}
		announce(t, n, "two", "2")
		s.Network.Heal()
		s.AwaitMembers(5)
		if took := awaitState(t, s, "one", "active", time.Second) + awaitState(t, s, "two", "active", time.Second); took > time.Second {
			t.Errorf("back after %v", took)
		}
	})
}

// A node that does not respond for ten seconds, like a suspended process, loses no instance.
func TestPitfall20ABlipDeletesNothing(t *testing.T) {
	simulate(t, 3, 2, func(t *testing.T, s *agenttest.Simulation) {
		n := s.Nodes[3]
		announce(t, n, "one", "1")
		awaitState(t, s, "one", "active", 5*time.Second)
		for range 3 {
			s.Partition(n)
			checkFor(t, s, 10*time.Second, func(other *agenttest.Simulated) error {
				if instanceState(other, "one") == "" {
					return errors.New("the instance is gone")
				}
				return nil
			})
			s.Network.Heal()
			s.AwaitMembers(5)
			awaitState(t, s, "one", "active", time.Second)
		}
	})
}

// A node that loses most others keeps their instances, because it may itself be the isolated one.
func TestPitfall21MassDeathFreezes(t *testing.T) {
	testutil.Slow(t)
	simulate(t, 3, 2, func(t *testing.T, s *agenttest.Simulation) {
		for i, n := range s.Nodes {
			announce(t, n, fmt.Sprint(i), "1")
		}
		for i := range s.Nodes {
			awaitState(t, s, fmt.Sprint(i), "active", 5*time.Second)
		}
		alone := s.Nodes[4]
		s.Partition(alone)
		alone.Await("it keeps all instances", 40*time.Second, func() bool { return alone.Cluster.Owners().Frozen })
		checkFor(t, s, 5*time.Minute, func(other *agenttest.Simulated) error {
			if other != alone {
				return nil
			}
			for i := range s.Nodes {
				if instanceState(alone, fmt.Sprint(i)) == "" {
					return fmt.Errorf("instance %d is gone", i)
				}
			}
			return nil
		})
		if s.Nodes[0].Cluster.Owners().Frozen {
			t.Error("a node that lost only one of five also froze its instances")
		}
		s.Network.Heal()
		s.AwaitMembers(5)
		for i := range s.Nodes {
			awaitState(t, s, fmt.Sprint(i), "active", 2*time.Second)
		}
		alone.Await("it drops instances again", time.Minute, func() bool { return !alone.Cluster.Owners().Frozen })

		// The majority drops the instances of two crashed nodes.
		s.Nodes[3].Crash()
		s.Nodes[4].Crash()
		awaitState(t, s, "3", "orphaned", 30*time.Second)
		awaitState(t, s, "3", "", 70*time.Second)
	})
}

// votes returns the ids of the voters according to a node.
func votes(t *testing.T, by *agenttest.Simulated) (ids []string) {
	t.Helper()
	ctx, cancel := within(5 * time.Second)
	defer cancel()
	peers, err := by.Cluster.Peers(ctx)
	if err != nil {
		t.Fatalf("%s: %v", by.Name, err)
	}
	for _, p := range peers {
		if p.Role == "voter" {
			ids = append(ids, p.ID)
		}
	}
	slices.Sort(ids)
	return ids
}

// fiveOfSevenVoters waits until a cluster of seven nodes has five voters and two learners. It returns the leader
// and two other voters.
func fiveOfSevenVoters(t *testing.T, s *agenttest.Simulation) (leader *agenttest.Simulated, two []*agenttest.Simulated) {
	t.Helper()
	s.AwaitVoters(5)
	leader = s.AwaitLeader(10 * time.Second)
	leader.Await("seven peers", time.Minute, func() bool {
		ctx, cancel := within(5 * time.Second)
		defer cancel()
		peers, err := leader.Cluster.Peers(ctx)
		return err == nil && len(peers) == 7
	})
	for _, n := range s.Nodes {
		if n != leader && len(two) < 2 && slices.Contains(votes(t, leader), n.ID) {
			two = append(two, n)
		}
	}
	return leader, two
}

// If two of five voters die, neither is removed immediately. After a minute, two learners take their places.
func TestPitfall21DeadVotersAreReplaced(t *testing.T) {
	testutil.Slow(t)
	simulate(t, 7, 0, func(t *testing.T, s *agenttest.Simulation) {
		leader, two := fiveOfSevenVoters(t, s)
		before := votes(t, leader)
		for _, n := range two {
			n.Crash()
		}
		died := time.Now()
		for time.Since(died) < 100*time.Second {
			<-time.After(2 * time.Second)
			now := votes(t, leader)
			if time.Since(died) < time.Minute && !slices.Equal(now, before) {
				t.Fatalf("after %v the voters are %q", time.Since(died), now)
			}
		}
		if now := votes(t, leader); len(now) != 5 || slices.Contains(now, two[0].ID) || slices.Contains(now, two[1].ID) {
			t.Fatalf("voters %q: want the five nodes that are alive", now)
		}
		two[0].Start()
		s.AwaitMembers(6)
		leader.MustSet("app/k", "last")
		s.AwaitEqual(5 * time.Second)
	})
}

// If both voters are back within a minute, the set of voters never changes.
func TestPitfall21VotersThatComeBackKeepTheirVotes(t *testing.T) {
	testutil.Slow(t)
	simulate(t, 7, 0, func(t *testing.T, s *agenttest.Simulation) {
		leader, two := fiveOfSevenVoters(t, s)
		before := votes(t, leader)
		for _, n := range two {
			n.Crash()
		}
		<-time.After(40 * time.Second)
		for _, n := range two {
			n.Start()
		}
		for began := time.Now(); time.Since(began) < 90*time.Second; <-time.After(3 * time.Second) {
			if now := votes(t, leader); !slices.Equal(now, before) {
				t.Fatalf("after %v the voters are %q, want %q", time.Since(began), now, before)
			}
		}
	})
}

// If the gossip port is in use, for TCP or only for UDP, the start fails with a clear error.
func TestPitfall23PortInUse(t *testing.T) {
	tcp, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer tcp.Close()
	udp, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer udp.Close()
	for _, address := range []string{tcp.Addr().String(), udp.LocalAddr().String()} {
		config := agenttest.Config(t, 1)
		config.Gossip = address
		a := agent.New(config, io.Discard)
		if err := a.Open(t.Context()); err == nil || !strings.Contains(err.Error(), address) || !strings.Contains(err.Error(), "already in use") {
			t.Errorf("%s: %v", address, err)
		}
	}
	// A failed start releases the data directory, so a node can start with another port.
	agenttest.Run(t, agenttest.Config(t, 2))
}

// An instance that is not announced again after a crash of its node expires, and no exchange between the nodes
// brings it back.
func TestO05ExpiredInstancesStayGone(t *testing.T) {
	testutil.Slow(t)
	simulate(t, 3, 1, func(t *testing.T, s *agenttest.Simulation) {
		n := s.Nodes[3]
		announce(t, n, "back", "1")
		announce(t, n, "dead", "1")
		awaitState(t, s, "dead", "active", 5*time.Second)
		<-time.After(3 * time.Second) // the instances are on disk by then
		n.Crash()
		<-time.After(20 * time.Second)
		n.Start()
		announce(t, n, "back", "1") // the client reconnects and announces it again
		if got := instanceState(n, "dead"); got == "" {
			t.Error("an instance was lost in the crash")
		}
		awaitState(t, s, "dead", "", 20*time.Second)
		s.Nodes[2].Crash()
		<-time.After(10 * time.Second)
		s.Nodes[2].Start()
		s.Partition(s.Nodes[0])
		<-time.After(30 * time.Second)
		s.Network.Heal()
		s.AwaitMembers(4)
		checkFor(t, s, 3*time.Minute, func(other *agenttest.Simulated) error {
			if got := instanceState(other, "dead"); got != "" {
				return fmt.Errorf("the expired instance is %s again", got)
			}
			if got := instanceState(other, "back"); other == n && got != "active" {
				return fmt.Errorf("the instance that was announced again is %q", got)
			}
			return nil
		})
	})
}

// A node restarts with an older copy of its store. Its next incarnation is higher than any that other nodes have
// recorded, so they accept its next change, and a watcher receives it.
func TestO18ChangeAfterOldBackup(t *testing.T) {
	simulate(t, 3, 1, func(t *testing.T, s *agenttest.Simulation) {
		n := s.Nodes[3]
		announce(t, n, "one", "first")
		<-time.After(5 * time.Second)
		n.Stop()
		backup := copyOf(t, n.File("kv.db"))
		var last kv.OwnerMark
		for range 3 {
			n.Start()
			announce(t, n, "one", "later")
			announce(t, n, "two", "later")
			n.Await("announcing", 10*time.Second, func() bool { return ownKeys(t, n).Mark().Incarnation > 0 })
			<-time.After(20 * time.Second)
			last = ownKeys(t, n).Mark()
			n.Stop()
		}
		if err := os.WriteFile(n.File("kv.db"), backup, 0o600); err != nil {
			t.Fatal(err)
		}
		w, err := s.Nodes[0].Store.Watch(instances, kv.Rev{})
		if err != nil {
			t.Fatal(err)
		}
		n.Start()
		announce(t, n, "one", "after")
		s.AwaitAll("the change", 20*time.Second, func(other *agenttest.Simulated) bool { return other.Get(instances+"one") == "after" })
		if got := ownKeys(t, n).Mark(); got.Incarnation <= last.Incarnation {
			t.Errorf("the incarnation is %d, but the others have recorded %d", got.Incarnation, last.Incarnation)
		}
		for heard := false; !heard; {
			batch, err := w.Next(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			for _, e := range batch.Events {
				heard = heard || string(e.Entry.Value) == "after"
			}
		}
	})
}
