package agenttest_test

import (
	"errors"
	"fmt"
	"os"
	"testing"
	"time"

	"grapevine/agent/agenttest"
	"grapevine/agent/cluster"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

const instances = "gateway/instances/shop/"

// ownKeys returns the node's ephemeral keys.
func ownKeys(t *testing.T, n *agenttest.Simulated) *kv.Own {
	t.Helper()
	own, err := n.Store.Own(kv.OwnerID(n.ID))
	if err != nil {
		t.Fatal(err)
	}
	return own
}

func announce(t *testing.T, n *agenttest.Simulated, id, value string) {
	t.Helper()
	if err := ownKeys(t, n).Put(kv.Key(instances+id), []byte(value)); err != nil {
		t.Fatal(err)
	}
}

// instanceState returns the state of an instance on a node: "", "active" or "orphaned".
func instanceState(n *agenttest.Simulated, id string) string {
	entry, there := n.Store.View().Get(kv.Key(instances + id))
	switch {
	case !there:
		return ""
	case entry.Own.Orphaned:
		return "orphaned"
	}
	return "active"
}

// awaitState waits until an instance has the same state on all running nodes.
func awaitState(t *testing.T, s *agenttest.Simulation, id, want string, within time.Duration) time.Duration {
	t.Helper()
	return s.AwaitAll(id+" is "+want, within, func(n *agenttest.Simulated) bool { return instanceState(n, id) == want })
}

// checkFor checks a condition on all running nodes repeatedly, for the duration d.
func checkFor(t *testing.T, s *agenttest.Simulation, d time.Duration, holds func(*agenttest.Simulated) error) {
	t.Helper()
	for end := time.Now().Add(d); time.Now().Before(end); <-time.After(100 * time.Millisecond) {
		for _, n := range s.Nodes {
			if err := holds(n); n.Up() && err != nil {
				t.Fatalf("%s: %v", n.Name, err)
			}
		}
	}
}

// Every node publishes its description in an ephemeral key.
func TestNodesDescribeThemselves(t *testing.T) {
	testutil.Slow(t)
	simulate(t, 3, 2, func(t *testing.T, s *agenttest.Simulation) {
		for _, of := range s.Nodes {
			s.AwaitAll("facts of "+of.Name, 10*time.Second, func(n *agenttest.Simulated) bool {
				entry, there := n.Store.View().Get(kv.Key("gateway/nodes/" + of.ID))
				want := fmt.Sprintf(`{"name":%q,"version":"0.0.1","role":%q,"address":"%s:7946","level":%d}`, of.Name, of.Role(), of.IP, cluster.FeatureLevel)
				return there && string(entry.Value) == want && entry.By == of.ID && !entry.Own.Orphaned
			})
		}
		gone := s.Nodes[4]
		gone.Crash()
		s.AwaitAll("the description of the dead node is hidden", 2*time.Minute, func(n *agenttest.Simulated) bool {
			_, there := n.Store.View().Get(kv.Key("gateway/nodes/" + gone.ID))
			return !there
		})
	})
}

// The keys of an unreachable owner are hidden. When it is reachable again, they reappear immediately, except those
// that it has withdrawn in the meantime.
func TestHiddenOwnersComeBack(t *testing.T) {
	testutil.Slow(t)
	simulate(t, 3, 2, func(t *testing.T, s *agenttest.Simulation) {
		n := s.Nodes[4]
		announce(t, n, "one", "1")
		announce(t, n, "two", "1")
		awaitState(t, s, "two", "active", 5*time.Second)
		s.Partition(n)
		<-time.After(2 * time.Minute)
		for _, other := range s.Nodes[:4] {
			if got := instanceState(other, "one"); got != "" {
				t.Errorf("%s: after two minutes the instance is %q", other.Name, got)
			}
		}
		if err := ownKeys(t, n).Withdraw(instances + "two"); err != nil {
			t.Fatal(err)
		}
		s.Network.Heal()
		s.AwaitMembers(5)
		awaitState(t, s, "one", "active", time.Second)
		awaitState(t, s, "two", "", time.Second)
	})
}

func copyOf(t *testing.T, path string) []byte {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

// After a power cut, each node knows the instances of the others before it reaches them.
func TestAllNodesLosePower(t *testing.T) {
	simulate(t, 3, 1, func(t *testing.T, s *agenttest.Simulation) {
		for i, n := range s.Nodes {
			announce(t, n, fmt.Sprint(i), "1")
		}
		for i := range s.Nodes {
			awaitState(t, s, fmt.Sprint(i), "active", 5*time.Second)
		}
		<-time.After(3 * time.Second)
		for _, n := range s.Nodes {
			n.Crash()
		}
		s.Nodes[0].Start()
		for i := range s.Nodes {
			if want, got := "orphaned", instanceState(s.Nodes[0], fmt.Sprint(i)); i > 0 && got != want {
				t.Errorf("instance %d is %q after the start", i, got)
			}
		}
		for i, n := range s.Nodes {
			if i > 0 {
				n.Start()
			}
			announce(t, n, fmt.Sprint(i), "1")
		}
		for i := range s.Nodes {
			awaitState(t, s, fmt.Sprint(i), "active", 30*time.Second)
		}
	})
}

// While a node restarts gracefully, its instances remain active on all nodes.
func TestGracefulRestartKeepsInstances(t *testing.T) {
	testutil.Slow(t)
	simulate(t, 3, 1, func(t *testing.T, s *agenttest.Simulation) {
		n := s.Nodes[3]
		announce(t, n, "one", "1")
		awaitState(t, s, "one", "active", 5*time.Second)
		<-time.After(3 * time.Second)
		active := func(other *agenttest.Simulated) error {
			if got := instanceState(other, "one"); got != "active" {
				return fmt.Errorf("the instance is %q", got)
			}
			return nil
		}
		n.Stop()
		checkFor(t, s, 25*time.Second, active)
		n.Start()
		announce(t, n, "one", "1")
		checkFor(t, s, time.Minute, active)

		// If it does not start again, its instances are dropped.
		n.Stop()
		awaitState(t, s, "one", "orphaned", 40*time.Second)
		awaitState(t, s, "one", "", 70*time.Second)
	})
}

// When a node leaves the cluster, its ephemeral keys are deleted immediately.
func TestLeavingDeletesEphemeralKeys(t *testing.T) {
	simulate(t, 3, 1, func(t *testing.T, s *agenttest.Simulation) {
		n := s.Nodes[3]
		announce(t, n, "one", "1")
		awaitState(t, s, "one", "active", 5*time.Second)
		if err := n.Cluster.Leave(t.Context()); err != nil {
			t.Fatal(err)
		}
		n.Stop()
		awaitState(t, s, "one", "", 2*time.Second)
	})
}

// Orphaned instances that do not answer are hidden earlier than those that do.
func TestSilentOrphansAreDropped(t *testing.T) {
	simulate(t, 3, 0, func(t *testing.T, s *agenttest.Simulation) {
		asks := s.Nodes[0]
		asks.Stop()
		asks.Change = func(o *cluster.Options) {
			o.IsReachable = func(e kv.Entry) bool { return string(e.Value) == "lives" }
		}
		asks.Start()
		s.AwaitMembers(3)
		n := s.Nodes[1]
		announce(t, n, "lives", "lives")
		announce(t, n, "gone", "gone")
		awaitState(t, s, "gone", "active", 10*time.Second)
		n.Crash()
		awaitState(t, s, "gone", "orphaned", 30*time.Second)
		took := asks.Await("the instance that does not answer is hidden", 50*time.Second, func() bool { return instanceState(asks, "gone") == "" })
		if took < 25*time.Second || instanceState(asks, "lives") != "orphaned" || instanceState(s.Nodes[2], "gone") != "orphaned" {
			t.Errorf("after %v: the instance that answers is %q", took, instanceState(asks, "lives"))
		}
	})
}

// incarnationOf returns the incarnation of another node that a node has recorded.
func incarnationOf(by, of *agenttest.Simulated) uint64 {
	for _, status := range by.Store.Owners() {
		if string(status.Owner) == of.ID {
			return status.Mark.Incarnation
		}
	}
	return 0
}

// A copy of a node's disk that is started on another host stops itself, and the node continues.
func TestCopiedNodeIsFenced(t *testing.T) {
	testutil.Slow(t)
	simulate(t, 3, 1, func(t *testing.T, s *agenttest.Simulation) {
		n := s.Nodes[3]
		announce(t, n, "one", "1")
		awaitState(t, s, "one", "active", 5*time.Second)
		first := incarnationOf(s.Nodes[0], n)
		n.Stop()
		clone := s.Add()
		clone.ID = n.ID
		for _, name := range []string{"kv.db", "identity"} {
			if err := os.WriteFile(clone.File(name), copyOf(t, n.File(name)), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		n.Start()
		announce(t, n, "one", "1")
		s.Nodes[0].Await("a new incarnation of the node", 20*time.Second, func() bool { return incarnationOf(s.Nodes[0], n) > first })
		awaitState(t, s, "one", "active", 10*time.Second)
		clone.Start()
		var fenced *cluster.FencedError
		clone.Await("the copy has stopped", 20*time.Second, func() bool {
			err, ended := clone.Ended()
			return ended && errors.As(err, &fenced)
		})
		if want := n.IP + ":7946"; fenced.Address != want || fenced.Node != n.ID {
			t.Errorf("fenced by %+v", fenced)
		}
		clone.Crash()
		checkFor(t, s, time.Minute, func(other *agenttest.Simulated) error {
			if err, ended := n.Ended(); ended {
				return fmt.Errorf("the original node has stopped: %w", err)
			}
			if got := instanceState(other, "one"); got != "active" {
				return fmt.Errorf("the instance is %q", got)
			}
			return nil
		})
		// A node that restarts before the others notice its crash is not mistaken for a copy.
		n.Crash()
		n.Start()
		<-time.After(20 * time.Second)
		if err, ended := n.Ended(); ended {
			t.Errorf("a restarted node has stopped: %v", err)
		}
	})
}

// ownedBy returns a node's copy of an owner's keys.
func ownedBy(by *agenttest.Simulated, owner string) (all string) {
	for _, e := range by.Store.OwnedBy(kv.OwnerID(owner)) {
		all += fmt.Sprintf("%s=%s\n", e.Key, e.Value)
	}
	return all
}

// A node and a copy of its disk start in different partitions, and announce instances under the same id. After the
// partition heals, one of them stops, and all nodes drop its instances.
func TestCopyInOtherPartition(t *testing.T) {
	simulate(t, 3, 1, func(t *testing.T, s *agenttest.Simulation) {
		n := s.Nodes[3]
		announce(t, n, "old", "1")
		awaitState(t, s, "old", "active", 5*time.Second)
		<-time.After(3 * time.Second) // the instance is on disk by then
		n.Stop()
		clone := s.Add()
		clone.ID = n.ID
		for _, name := range []string{"kv.db", "identity"} {
			if err := os.WriteFile(clone.File(name), copyOf(t, n.File(name)), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		s.Partition(s.Nodes[2], clone)
		n.Start()
		clone.Start()
		announce(t, n, "three", "of the node")
		announce(t, n, "one", "of the node")
		for i := range 5 { // the copy makes more changes than the node
			announce(t, clone, "one", fmt.Sprint("of the copy ", i))
		}
		announce(t, clone, "two", "of the copy")
		s.Nodes[0].Await("the node's instance", 30*time.Second, func() bool { return s.Nodes[0].Get(instances+"one") == "of the node" })
		s.Nodes[2].Await("the copy's instance", 30*time.Second, func() bool { return s.Nodes[2].Get(instances+"two") == "of the copy" })
		s.Network.Heal()
		var survivor *agenttest.Simulated
		s.Nodes[0].Await("one of them has stopped", 2*time.Minute, func() bool {
			_, first := n.Ended()
			_, second := clone.Ended()
			survivor = n
			if first {
				survivor = clone
			}
			return first != second
		})
		if survivor == n {
			clone.Crash()
		} else {
			n.Crash()
		}
		own := ownKeys(t, survivor)
		announce(t, survivor, "one", "of the survivor")
		s.AwaitAll("the latest change of the survivor", time.Minute, func(by *agenttest.Simulated) bool {
			mark, _ := by.Store.OwnerMark(kv.OwnerID(n.ID))
			return mark == own.Mark()
		})
		s.AwaitAll("only the survivor's keys", 2*time.Second, func(by *agenttest.Simulated) bool {
			return ownedBy(by, n.ID) == ownedBy(survivor, n.ID)
		})
	})
}
