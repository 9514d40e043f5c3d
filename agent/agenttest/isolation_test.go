package agenttest_test

import (
	"fmt"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"grapevine/agent/agenttest"
	"grapevine/agent/cluster"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

// announceOnAll announces an instance with the name of each node, and waits until all nodes have stored them.
func announceOnAll(t *testing.T, s *agenttest.Simulation) {
	t.Helper()
	for _, n := range s.Nodes {
		announce(t, n, n.Name, n.Name)
	}
	for _, n := range s.Nodes {
		awaitState(t, s, n.Name, "active", 10*time.Second)
	}
	<-time.After(3 * time.Second)
}

// keepsFor checks for the duration d that a node shows the instances of announceOnAll of some nodes.
func keepsFor(t *testing.T, n *agenttest.Simulated, d time.Duration, of ...*agenttest.Simulated) {
	t.Helper()
	for began := time.Now(); time.Since(began) < d; <-time.After(time.Second) {
		for _, other := range of {
			if other != n && instanceState(n, other.Name) == "" {
				t.Fatalf("after %v, %s has dropped the instance of %s; it counts %d nodes as alive", time.Since(began), n.Name, other.Name, n.Alive())
			}
		}
	}
}

func TestCutOffNodeKeepsServices(t *testing.T) {
	testutil.Slow(t)
	for _, tt := range []struct {
		name       string
		edges, cut int
	}{{"edge of 2", 1, 1}, {"voter of 2", 1, 0}, {"sole voter of 5", 4, 0}, {"edge of 18", 17, 17}, {"edge of 40", 39, 39}} {
		t.Run(tt.name, func(t *testing.T) {
			if tt.edges > 10 && os.Getenv("GRAPEVINE_LONG") == "" {
				t.Skip("takes more than a minute of CPU time; runs with GRAPEVINE_LONG=1")
			}
			simulate(t, 1, tt.edges, func(t *testing.T, s *agenttest.Simulation) {
				announceOnAll(t, s)
				n := s.Nodes[tt.cut]
				s.Partition(n)
				keepsFor(t, n, 130*time.Second, s.Nodes...)
				if !n.Cluster.Owners().Frozen {
					t.Error("it does not report that it keeps the keys")
				}
				n.Crash()
				n.Start()
				keepsFor(t, n, 90*time.Second, s.Nodes...)
				s.Network.Heal()
				n.Await("the end of the freeze", time.Minute, func() bool { return !n.Cluster.Owners().Frozen })
				keepsFor(t, n, 5*time.Second, s.Nodes...)
			})
		})
	}
}

// After most nodes have died, an instance is shown as long as it responds.
func TestMostNodesDie(t *testing.T) {
	testutil.Slow(t)
	simulate(t, 1, 4, func(t *testing.T, s *agenttest.Simulation) {
		n, dead := s.Nodes[1], s.Nodes[2:]
		var repaired atomic.Bool
		n.Stop()
		n.Change = func(o *cluster.Options) {
			o.IsReachable = func(e kv.Entry) bool { return string(e.Value) != dead[0].Name || repaired.Load() }
		}
		n.Start()
		announceOnAll(t, s)
		for _, other := range dead {
			other.Crash()
		}
		n.Await("the silent instance is hidden", 70*time.Second, func() bool { return instanceState(n, dead[0].Name) == "" })
		keepsFor(t, n, 90*time.Second, dead[1:]...)
		repaired.Store(true)
		n.Await("the instance that responds again", 10*time.Second, func() bool { return instanceState(n, dead[0].Name) != "" })

		// With the third of five nodes, it is a majority again.
		dead[0].Start()
		awaitState(t, s, dead[1].Name, "", 2*time.Minute)
	})
}

// Nodes that die one by one don't count against the rest, and a restart without contact doesn't bring them back.
func TestClusterShrinks(t *testing.T) {
	testutil.Slow(t)
	simulate(t, 1, 5, func(t *testing.T, s *agenttest.Simulation) {
		announceOnAll(t, s)
		first, away := s.Nodes[0], s.Nodes[1]
		away.Crash()
		for _, n := range s.Nodes[2:5] {
			n.Crash()
			awaitState(t, s, n.Name, "", 2*time.Minute)
		}
		s.Nodes[5].Stop()
		awaitState(t, s, s.Nodes[5].Name, "", 2*time.Minute)

		away.Start() // it remembers four nodes that are gone
		away.Await("the gone nodes are hidden", 2*time.Minute, func() bool { return away.Cluster.Owners().Orphaned == 0 && away.Alive() == 2 })
		<-time.After(3 * time.Second)
		s.Partition(away)
		away.Crash()
		away.Start()
		checkFor(t, s, 90*time.Second, func(n *agenttest.Simulated) error {
			if got := instanceState(n, s.Nodes[2].Name); got != "" {
				return fmt.Errorf("the instance of a gone node is %s", got)
			}
			return nil
		})
		keepsFor(t, away, time.Second, first)
	})
}
