package agenttest_test

import (
	"errors"
	"path/filepath"
	"slices"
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

// diverging is a cluster of three voters and an edge, with the data directory of each node.
type diverging struct {
	*agenttest.Simulation
	dirs map[*agenttest.Simulated]string
	t    *testing.T
}

func simulateDiverging(t *testing.T, f func(t *testing.T, s *diverging)) {
	inFakeTime(t, func(t *testing.T) {
		network := memnet.New(1)
		network.SetDelay(200*time.Microsecond, 2*time.Millisecond)
		s := &diverging{agenttest.NewSimulation(t, network, "10.0.0"), map[*agenttest.Simulated]string{}, t}
		for i := range 4 {
			n := s.Add()
			n.Change = func(o *cluster.Options) { s.dirs[n] = o.Dir }
			if i > 0 {
				role := "voter"
				if i == 3 {
					role = "edge"
				}
				n.Joins(s.Nodes[0].Token(role))
			}
			n.Start()
			s.AwaitLeader(20 * time.Second)
		}
		s.AwaitMembers(4)
		s.AwaitVoters(3)
		s.Nodes[0].MustSet("app/a", `"all"`)
		s.Nodes[0].MustSet("app/b", `"all"`)
		s.AwaitEqual(2 * time.Second)
		f(t, s)
	})
}

// modifyStore changes the store of a stopped node, as a broken disk or a bug in this program could. A voter has
// signed the change.
func (s *diverging) modifyStore(n *agenttest.Simulated, change func(store *kv.Store, sign func([]byte) [64]byte)) {
	s.t.Helper()
	id, err := nodeauth.Open(nodeauth.Options{Path: filepath.Join(s.dirs[s.Nodes[0]], "identity"), Node: s.Nodes[0].ID})
	if err != nil {
		s.t.Fatal(err)
	}
	store, err := kv.Open(kv.Options{Path: filepath.Join(s.dirs[n], "kv.db")})
	if err != nil {
		s.t.Fatal(err)
	}
	change(store, id.Authority().Sign)
	if err := store.Close(); err != nil {
		s.t.Fatal(err)
	}
}

// addRevision returns a change for modifyStore that adds a revision to the node's history.
func (s *diverging) addRevision(ops ...kv.Op) func(*kv.Store, func([]byte) [64]byte) {
	return func(store *kv.Store, sign func([]byte) [64]byte) {
		view := store.View()
		commit, _, err := view.Resolve(kv.Txn{Then: ops, At: time.Now()})
		if err == nil {
			commit.Index = view.Head().Index
			commit.Signature = sign(commit.Head(view.Head().EpochID).SigningBytes())
			err = store.Merge(commit)
		}
		if err != nil {
			s.t.Fatal(err)
		}
	}
}

func newEpoch(store *kv.Store, sign func([]byte) [64]byte) {
	if err := store.NewEpoch([16]byte{7}, sign); err != nil {
		panic(err)
	}
}

// awaitAlarm waits until the leader has an alarm about a node.
func (s *diverging) awaitAlarm(about *agenttest.Simulated) (leader *agenttest.Simulated, alarm membership.Conflict) {
	s.t.Helper()
	about.Await("an alarm on the leader", time.Minute, func() bool {
		// A node in another epoch knows no leader.
		at := slices.IndexFunc(s.Nodes, func(n *agenttest.Simulated) bool { return n.Up() && n.Cluster.Leads() })
		if at < 0 {
			return false
		}
		leader = s.Nodes[at]
		alarms, err := leader.Cluster.Conflicts()
		if err != nil || len(alarms) == 0 {
			return false
		}
		alarm = alarms[0]
		return alarm.ID == about.ID
	})
	return leader, alarm
}

// An edge in a higher epoch than the cluster can be settled: it takes over the cluster's data.
func TestSettleAnEdge(t *testing.T) {
	testutil.Slow(t)
	simulateDiverging(t, func(t *testing.T, s *diverging) {
		edge := s.Nodes[3]
		edge.Stop()
		s.modifyStore(edge, newEpoch)
		s.modifyStore(edge, s.addRevision(kv.Put("app/a", []byte(`"edge"`))))
		edge.Start()
		leader, alarm := s.awaitAlarm(edge)
		if alarm.Kind != "higher epoch elsewhere" || alarm.StopsWrites || alarm.Role != "edge" {
			t.Errorf("%+v", alarm)
		}
		leader.MustSet("app/c", "1") // an edge's alarm does not stop writes

		ctx, cancel := within(30 * time.Second)
		defer cancel()
		d, err := leader.Cluster.Difference(ctx, edge.Name)
		if err != nil || d.Voter || len(d.Keys) != 2 || d.Keys[0] != (membership.KeyDifference{Key: "app/a", Is: membership.Different}) || d.Keys[1] != (membership.KeyDifference{Key: "app/c", Is: membership.OnlyHere}) {
			t.Errorf("%+v, %v", d, err)
		}
		var refused *membership.RefusedError
		if _, err := leader.Cluster.Settle(ctx, edge.Name, membership.KeepNode); !errors.As(err, &refused) || !strings.Contains(err.Error(), "is not a voter") {
			t.Errorf("keeping an edge's data: %v", err)
		}
		if _, err := leader.Cluster.Settle(ctx, s.Nodes[1].Name, membership.KeepCluster); !errors.As(err, &refused) {
			t.Errorf("settling a node without an alarm: %v", err)
		}
		got, err := s.Nodes[1].Cluster.Settle(ctx, edge.Name, membership.KeepCluster)
		if err != nil || got.Node != edge.Name || got.Restart || got.Keys != 0 {
			t.Fatalf("%+v, %v", got, err)
		}
		s.AwaitEqual(10 * time.Second)
		leader.Await("no alarm", 10*time.Second, func() bool { alarms, _ := leader.Cluster.Conflicts(); return len(alarms) == 0 })
		if kept, err := filepath.Glob(filepath.Join(s.dirs[edge], "lkg-*.snap")); err != nil || len(kept) != 1 {
			t.Errorf("kept %q, %v", kept, err)
		}
		edge.MustSet("app/a", `"again"`)
		s.AwaitEqual(2 * time.Second)
	})
}

// A voter has a revision that the cluster never committed. The cluster refuses writes until an operator decides which
// data to keep; then all nodes have that data.
func TestSettleAVoter(t *testing.T) {
	testutil.Slow(t)
	for _, keep := range []membership.Keep{membership.KeepCluster, membership.KeepNode} {
		simulateDiverging(t, func(t *testing.T, s *diverging) {
			leader := s.AwaitLeader(10 * time.Second)
			voter := s.Nodes[1]
			if voter == leader {
				voter = s.Nodes[2]
			}
			voter.Stop()
			s.modifyStore(voter, s.addRevision(kv.Put("app/a", []byte(`"voter"`)), kv.Delete("app/b")))
			voter.Start()
			leader, alarm := s.awaitAlarm(voter)
			if !alarm.StopsWrites {
				t.Errorf("%+v", alarm)
			}
			if _, err := leader.Set("app/c", "1", 5*time.Second); err == nil || !strings.Contains(err.Error(), "agent alarms show "+voter.Name) {
				t.Errorf("a write before it is settled: %v", err)
			}
			ctx, cancel := within(time.Minute)
			defer cancel()
			var settled membership.Settled
			done := make(chan error, 1)
			go func() {
				var err error
				settled, err = leader.Cluster.Settle(ctx, voter.Name, keep)
				done <- err
			}()
			select {
			case <-voter.Left():
				time.Sleep(500 * time.Millisecond) // in this fake time, the leader must not add the voter to raft again
				voter.Stop()
			case err := <-done:
				t.Fatalf("keep %s: %+v, %v", keep, settled, err)
			}
			if err := <-done; err != nil {
				t.Fatalf("keep %s: %v", keep, err)
			}
			want := `"all"`
			if keep == membership.KeepNode {
				want = `"voter"`
			}
			if got := leader.Get("app/a"); got != want || !settled.Restart || (settled.Keys > 0) != (keep == membership.KeepNode) || (leader.Get("app/b") == "") != (keep == membership.KeepNode) {
				t.Errorf("keep %s: the leader has %s, %+v", keep, got, settled)
			}
			leader.MustSet("app/c", "1")
			voter.Start()
			// The edge may have received the voter's signed revision before the alarm was raised.
			<-time.After(10 * time.Second)
			alarms, err := leader.Cluster.Conflicts()
			if err != nil {
				t.Fatal(err)
			}
			for _, a := range alarms { // it may have several alarms
				if a.ID != s.Nodes[3].ID {
					t.Errorf("keep %s: unexpected alarm: %+v", keep, a)
				}
			}
			if len(alarms) > 0 {
				if _, err := leader.Cluster.Settle(ctx, s.Nodes[3].ID, membership.KeepCluster); err != nil {
					t.Errorf("keep %s: %v", keep, err)
				}
			}
			s.AwaitEqual(30 * time.Second)
			s.AwaitVoters(3)
			if got := voter.Get("app/a"); got != want {
				t.Errorf("keep %s: the voter has %s", keep, got)
			}
			voter.MustSet("app/d", "1")
			leader.Await("no alarm", 10*time.Second, func() bool { alarms, _ := leader.Cluster.Conflicts(); return len(alarms) == 0 })
		})
	}
}
