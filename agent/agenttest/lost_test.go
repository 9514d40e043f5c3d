package agenttest_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"grapevine/agent/agenttest"
	"grapevine/agent/cluster"
	"grapevine/internal/testing/testutil"
)

func remove(t *testing.T, n *agenttest.Simulated, names ...string) {
	t.Helper()
	for _, name := range names {
		if err := os.RemoveAll(n.File(name)); err != nil {
			t.Fatal(err)
		}
	}
}

// A node that has lost its identity does not found a new cluster if any of its data shows that it was a member
// of one.
func TestNoAccidentalSecondCluster(t *testing.T) {
	simulate(t, 3, 1, func(t *testing.T, s *agenttest.Simulation) {
		s.Nodes[0].MustSet("app/a", "1")
		s.AwaitEqual(2 * time.Second)
		for i, lost := range [][]string{{"identity"}, {"identity", "raft"}, {"identity", "kv.db"}, {"identity"}} {
			n := s.Nodes[i]
			n.Stop()
			remove(t, n, lost...)
			n.Change = func(o *cluster.Options) { o.Join = nil }
			if err := n.TryStart(); err == nil || !strings.Contains(err.Error(), "does not found a new cluster") {
				t.Errorf("%s without %q: %v", n.Name, lost, err)
			}
		}
	})
}

// A node whose files are deleted while it runs raises an alarm within seconds, and continues to serve as an
// edge.
func TestDeletedFilesRaiseAlarm(t *testing.T) {
	simulate(t, 3, 1, func(t *testing.T, s *agenttest.Simulation) {
		leader := s.AwaitLeader(10 * time.Second)
		for _, n := range []*agenttest.Simulated{leader, s.Nodes[3]} {
			remove(t, n, ".")
			n.Await("an alarm", 5*time.Second, func() bool {
				return strings.Contains(strings.Join(n.Cluster.NodeState().Alarms, "\n"), "kv.db was deleted")
			})
		}
		for _, n := range s.Nodes {
			n.Await("another leader", 15*time.Second, func() bool { return n.Leader() != "" && n.Leader() != leader.Name })
			n.MustSet("app/by", `"`+n.Name+`"`)
			s.AwaitEqual(5 * time.Second)
		}
		if role := leader.Role(); role != "edge" {
			t.Errorf("the node without a log is a %s", role)
		}
	})
}

// The leader stops counting a voter within seconds after its files were deleted.
func TestVoterWithoutFilesDoesNotCount(t *testing.T) {
	simulate(t, 3, 1, func(t *testing.T, s *agenttest.Simulation) {
		leader := s.AwaitLeader(10 * time.Second)
		var lost *agenttest.Simulated
		for _, n := range s.Nodes {
			if n != leader && n.Role() == "voter" {
				lost = n
			}
		}
		leader.Await("all voters", 10*time.Second, func() bool { return leader.Cluster.NodeState().Reachable == 3 })
		remove(t, lost, ".")
		took := leader.Await("the voter does not count", 3*time.Second, func() bool { return leader.Cluster.NodeState().Reachable == 2 })
		t.Logf("after %v", took)
		for range 300 { // it stays excluded
			if state := leader.Cluster.NodeState(); state.Reachable != 2 || state.Voters != 3 {
				t.Fatalf("%d of %d voters can be reached", state.Reachable, state.Voters)
			}
			<-time.After(100 * time.Millisecond)
		}
	})
}

// A node that has lost its store restores what its cluster serves, and reports until then that it is
// incomplete. A voter that still has its log keeps its vote, even if all voters lose their stores at once.
func TestStoreIsLost(t *testing.T) {
	testutil.Slow(t)
	for what, lost := range map[string][]string{"the store": {"kv.db"}, "store and log": {"kv.db", "raft"}} {
		t.Run(what, func(t *testing.T) {
			simulate(t, 3, 1, func(t *testing.T, s *agenttest.Simulation) {
				s.Nodes[0].MustSet("gateway/routes/a", respond("/a", "a"))
				s.AwaitEqual(2 * time.Second)
				restart := func(nodes ...*agenttest.Simulated) {
					t.Helper()
					for _, n := range nodes {
						n.Crash()
						remove(t, n, lost...)
					}
					<-time.After(5 * time.Second)
					for _, n := range nodes {
						n.Start()
						if !n.Cluster.Lacking() {
							t.Errorf("%s reports complete data without its store", n.Name)
						}
					}
					for _, n := range nodes {
						took := n.Await("complete data", 20*time.Second, func() bool { return !n.Cluster.Lacking() })
						if routes := n.Gateway.Table().Len(); routes != 1 {
							t.Errorf("%s reports complete data after %v, and serves %d routes", n.Name, took, routes)
						}
					}
					s.AwaitVoters(3)
					s.AwaitEqual(5 * time.Second)
				}
				for _, n := range []*agenttest.Simulated{s.AwaitLeader(10 * time.Second), s.Nodes[3]} {
					restart(n)
				}
				if len(lost) == 1 {
					restart(s.Nodes[:3]...)
				}
				for _, n := range s.Nodes {
					aside, err := filepath.Glob(n.File("raft.old-*"))
					if len(lost) == 1 && len(aside) > 0 || err != nil {
						t.Errorf("%s discarded its log: %q, %v", n.Name, aside, err)
					}
					n.Stop()
					if n.Start(); n.Cluster.Lacking() {
						t.Errorf("%s reports incomplete data at the next start", n.Name)
					}
				}
			})
		})
	}
}
