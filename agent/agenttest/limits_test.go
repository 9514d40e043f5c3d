package agenttest_test

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"grapevine/agent/agenttest"
	"grapevine/agent/cluster"
	"grapevine/agent/membership"
	"grapevine/internal/testing/memnet"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

// simulateStoreLimits starts a cluster of three voters and an edge. change modifies the options of each node before
// it starts.
func simulateStoreLimits(t *testing.T, change func(node int, o *cluster.Options), f func(t *testing.T, s *agenttest.Simulation)) {
	inFakeTime(t, func(t *testing.T) {
		network := memnet.New(1)
		network.SetDelay(200*time.Microsecond, 2*time.Millisecond)
		s := agenttest.NewSimulation(t, network, "10.0.0")
		for i, role := range []string{"voter", "voter", "voter", "edge"} {
			n := s.Add()
			n.Change = func(o *cluster.Options) { change(i, o) }
			if i > 0 {
				n.Joins(s.Nodes[0].Token(role))
			}
			n.Start()
			s.AwaitLeader(20 * time.Second)
		}
		s.AwaitMembers(4)
		s.AwaitVoters(3)
		f(t, s)
	})
}

func hasAlarm(n *agenttest.Simulated, part string) bool {
	return slices.ContainsFunc(n.Cluster.NodeState().Alarms, func(a string) bool { return strings.Contains(a, part) })
}

// The node with the least memory limits the size of the store, whichever node writes. At the limit, writes
// that would make the store larger are refused with an error that names the node.
func TestLimitOfTheStore(t *testing.T) {
	testutil.Extended(t)
	var limits [4]atomic.Int64 // 0: the node reports no limit, like one of the first release
	limits[1].Store(1 << 20)
	limits[3].Store(20_000)
	simulateStoreLimits(t, func(node int, o *cluster.Options) { o.MaxStoreSize = limits[node].Load() }, func(t *testing.T, s *agenttest.Simulation) {
		edge, value := s.Nodes[3], `"`+strings.Repeat("x", 3000)+`"`
		var refused *membership.StoreFullError
		written := 0
		for ; written < 10; written++ {
			if _, err := edge.Set(fmt.Sprint("app/", written), value, 10*time.Second); err != nil {
				if !errors.As(err, &refused) {
					t.Fatalf("write %d: %v", written, err)
				}
				break
			}
		}
		s.AwaitEqual(10 * time.Second) // the edge gets its own writes by gossip
		if size := edge.Store.View().Size(); written < 4 || refused == nil || refused.Limit != 20_000 || refused.Node != edge.Name || refused.Size != size {
			t.Fatalf("after %d writes, with %d bytes: %+v", written, size, refused)
		}
		edge.MustSet("app/0", strings.ReplaceAll(value, "x", "y"))
		if _, err := edge.Delete("app/1", 10*time.Second); err != nil {
			t.Fatalf("a delete: %v", err)
		}
		edge.MustSet("app/1", value)

		// A node comes back with less memory: the store is above its limit, but everything is still served.
		edge.Stop()
		limits[3].Store(9000)
		edge.Start()
		s.AwaitAll("an alarm", 10*time.Second, func(n *agenttest.Simulated) bool { return hasAlarm(n, "the limit of node "+edge.Name+" is 9000 bytes") })
		if edge.Get("app/0") == "" {
			t.Error("it serves no routes")
		}
		for i := range 3 {
			if _, err := edge.Delete(fmt.Sprint("app/", i), 10*time.Second); err != nil {
				t.Errorf("deleting %d above the limit: %v", i, err)
			}
		}
		s.AwaitAll("no alarm", 10*time.Second, func(n *agenttest.Simulated) bool { return !hasAlarm(n, "the limit of node") })

		// The limit of a dead node is ignored.
		edge.Crash()
		s.Nodes[0].Await("the limit of those that live", time.Minute, func() bool { return s.Nodes[0].Cluster.Room().StoreLimit == 1<<20 })
		for i := range 5 {
			s.Nodes[0].MustSet(fmt.Sprint("app/more/", i), value)
		}
	})
}

// A leader whose disk is full hands over to another voter. If all disks are full, deletes are still accepted.
func TestFullDiskLosesLeadership(t *testing.T) {
	testutil.Extended(t)
	var free [4]atomic.Uint64
	for i := range free {
		free[i].Store(50 << 30)
	}
	disk := func(node int, o *cluster.Options) {
		o.Disk = func(string) (size, left uint64, err error) { return 100 << 30, free[node].Load(), nil }
	}
	simulateStoreLimits(t, disk, func(t *testing.T, s *agenttest.Simulation) {
		s.Nodes[0].MustSet("app/a", `"long ago"`)
		full := s.AwaitLeader(10 * time.Second)
		at := slices.Index(s.Nodes, full)
		free[at].Store(1 << 29)
		full.Await("another leader", 10*time.Second, func() bool { leader := s.Leader(); return leader != nil && leader != full })
		if !hasAlarm(full, "disk is full") || !full.Cluster.Room().DiskFull {
			t.Errorf("%s has the alarms %q", full.Name, full.Cluster.NodeState().Alarms)
		}
		full.MustSet("app/b", `"now"`)

		for i := range free {
			free[i].Store(1 << 29)
		}
		if _, err := full.Set("app/c", `"more"`, 10*time.Second); !errors.Is(err, kv.ErrDiskFull) {
			t.Errorf("write with all disks full: %v", err)
		}
		if _, err := full.Delete("app/a", 10*time.Second); err != nil {
			t.Errorf("delete while all disks are full: %v", err)
		}
		for i := range free {
			free[i].Store(50 << 30)
		}
		s.AwaitAll("room again", 10*time.Second, func(n *agenttest.Simulated) bool { return !hasAlarm(n, "disk is full") })
		full.MustSet("app/c", `"more"`)
	})
}

// If the disk of a follower is full, it stores no more of raft's entries, and so keeps the space that deletes
// need. It still serves every change. When there is space again, it votes again, with the same log.
func TestFollowerWithAFullDisk(t *testing.T) {
	testutil.Extended(t)
	var free [4]atomic.Uint64
	for i := range free {
		free[i].Store(50 << 30)
	}
	disk := func(node int, o *cluster.Options) {
		o.Disk = func(string) (size, left uint64, err error) { return 100 << 30, free[node].Load(), nil }
	}
	simulateStoreLimits(t, disk, func(t *testing.T, s *agenttest.Simulation) {
		leader := s.AwaitLeader(10 * time.Second)
		at := slices.IndexFunc(s.Nodes, func(n *agenttest.Simulated) bool { return n != leader && n.Role() == "voter" })
		full := s.Nodes[at]
		free[at].Store(1 << 20)
		large := `"` + strings.Repeat("x", 100<<10) + `"`
		for i := range 3 {
			leader.MustSet(fmt.Sprint("app/", i), large)
		}
		full.Await("an alarm", 10*time.Second, func() bool { return hasAlarm(full, "does not take part in Raft: disk is full") })
		full.Await("the changes", 10*time.Second, func() bool { return full.Get("app/2") == large })
		if _, err := leader.Delete("app/1", 10*time.Second); err != nil {
			t.Fatal(err)
		}
		full.Await("the delete", 10*time.Second, func() bool { return full.Get("app/1") == "" })

		free[at].Store(50 << 30)
		full.Await("no alarm", 30*time.Second, func() bool { return len(full.Cluster.NodeState().Alarms) == 0 && full.Role() == "voter" })
		leader.MustSet("app/1", large)
		full.Await("the next change", 10*time.Second, func() bool { return full.Get("app/1") == large })
		if _, err := os.Stat(full.File("raft.old-1")); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("its log was moved aside: %v", err)
		}
	})
}
