package agenttest_test

import (
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"grapevine/agent/agenttest"
	"grapevine/agent/cluster"
	"grapevine/agent/membership"
	"grapevine/agent/nodeauth"
	"grapevine/internal/testing/memnet"
	"grapevine/internal/testing/testutil"
)

// keyringOf returns the state of the gossip keys according to a node.
func keyringOf(t *testing.T, n *agenttest.Simulated) membership.Keyring {
	t.Helper()
	ctx, cancel := within(5 * time.Second)
	defer cancel()
	k, err := n.Cluster.Keyring(ctx)
	if err != nil {
		t.Fatalf("%s: %v", n.Name, err)
	}
	return k
}

// wantOneKey waits until all live nodes have only the key of this generation.
func wantOneKey(t *testing.T, by *agenttest.Simulated, generation uint64, nodes int, within time.Duration) {
	t.Helper()
	by.Await(fmt.Sprintf("one key of generation %d on %d nodes", generation, nodes), within, func() bool {
		k := keyringOf(t, by)
		return k.Generation == generation && k.Phase == membership.KeyringDone && len(k.Keys) == 1 && len(k.Nodes) == nodes &&
			!slices.ContainsFunc(k.Nodes, func(n membership.KeyringNode) bool { return !n.Ready || len(n.Has) != 1 || n.Has[0] != k.Keys[0] })
	}, func() any { return keyringOf(t, by) })
}

func rotate(t *testing.T, n *agenttest.Simulated, timeout time.Duration) membership.Keyring {
	t.Helper()
	ctx, cancel := within(timeout)
	defer cancel()
	k, err := n.Cluster.RotateKeys(ctx)
	if err != nil {
		t.Fatalf("%s: %v", n.Name, err)
	}
	return k
}

// The gossip key can be replaced under load, without any node being considered dead.
func TestGossipKeyIsRotated(t *testing.T) {
	simulate(t, 3, 2, func(t *testing.T, s *agenttest.Simulation) {
		first := keyringOf(t, s.Nodes[4])
		stop, lost := make(chan struct{}), make(chan string, 1)
		go func() {
			for i := 0; ; i++ {
				select {
				case <-stop:
					close(lost)
					return
				case <-time.After(100 * time.Millisecond):
				}
				s.Nodes[i%5].MustSet(fmt.Sprintf("app/%d", i%7), fmt.Sprint(i))
				for _, n := range s.Nodes {
					if alive := n.Alive(); alive != 5 {
						select {
						case lost <- fmt.Sprintf("%s sees %d alive", n.Name, alive):
						default:
						}
					}
				}
			}
		}()
		rotations := uint64(3)
		if testutil.Short() {
			rotations = 1
		}
		for generation := uint64(1); generation <= rotations; generation++ {
			if k := rotate(t, s.Nodes[1], 20*time.Second); k.Phase != membership.KeyringDone || k.Generation != generation || k.Keys[0] == first.Keys[0] {
				t.Fatalf("after a rotation: %+v", k)
			}
			wantOneKey(t, s.Nodes[4], generation, 5, 5*time.Second)
		}
		<-time.After(5 * time.Second)
		close(stop)
		for what := range lost {
			t.Error(what)
		}
		s.AwaitEqual(2 * time.Second)
	})
}

// The gossip key is rotated twice while some nodes are unreachable or down. They miss both new keys, but become
// members again anyway.
func TestRotationWithNodesAway(t *testing.T) {
	testutil.Slow(t)
	simulate(t, 3, 3, func(t *testing.T, s *agenttest.Simulation) {
		asleep, down, moved := s.Nodes[3], s.Nodes[4], s.Nodes[2]
		s.Partition(asleep)
		down.Crash()
		moved.Crash()
		by := s.Nodes[0]
		by.Await("they are dead", time.Minute, func() bool { return by.Alive() == 3 })
		for generation := uint64(1); generation <= 2; generation++ {
			rotate(t, by, 20*time.Second)
			wantOneKey(t, by, generation, 3, 10*time.Second)
			s.Nodes[5].MustSet("app/a", fmt.Sprint(generation))
		}
		s.Network.Heal()
		down.Start()
		moved.IP = "10.0.0.99"
		moved.Start()
		t.Logf("all nodes are members again after %v", s.AwaitAll("six members", 45*time.Second, func(n *agenttest.Simulated) bool { return n.Alive() == 6 }))
		s.AwaitEqual(5 * time.Second)
		wantOneKey(t, down, 2, 6, 30*time.Second)
		asleep.MustSet("app/b", "1")
	})
}

// If the leader crashes during a rotation, the next leader completes it.
func TestRotationContinuesAfterLeaderCrash(t *testing.T) {
	simulate(t, 3, 1, func(t *testing.T, s *agenttest.Simulation) {
		leader := s.AwaitLeader(10 * time.Second)
		if k := rotate(t, leader, 300*time.Millisecond); k.Phase == membership.KeyringDone {
			t.Fatalf("the rotation was complete immediately: %+v", k)
		}
		leader.Crash()
		var other *agenttest.Simulated
		for _, n := range s.Nodes {
			if n.Up() {
				other = n
			}
		}
		wantOneKey(t, other, 1, 3, time.Minute)
	})
}

// A rotation waits for a live node that the leader can't reach, and an alarm reports it.
func TestRotationWaitsForLiveNodes(t *testing.T) {
	testutil.Slow(t)
	simulate(t, 3, 1, func(t *testing.T, s *agenttest.Simulation) {
		leader, edge := s.AwaitLeader(10*time.Second), s.Nodes[3]
		s.Network.Block(leader.IP, edge.IP) // other nodes still reach it, so it stays alive
		k := rotate(t, leader, 20*time.Second)
		if k.Phase != "add" {
			t.Fatalf("the rotation did not wait: %+v", k)
		}
		for _, n := range k.Nodes {
			if n.Ready == (n.Node == edge.Name) {
				t.Errorf("%+v", n)
			}
		}
		<-time.After(2 * time.Minute)
		if !hasAlarm(leader, "gossip key is waiting for "+edge.Name) {
			t.Errorf("alarms %q", leader.Cluster.NodeState().Alarms)
		}
		s.Network.Heal()
		wantOneKey(t, leader, 1, 4, time.Minute)
		awaitNoAlarms(s)
	})
}

// A revoked node does not get the next key from any node.
func TestRevocationReplacesTheKey(t *testing.T) {
	testutil.Extended(t)
	inFakeTime(t, func(t *testing.T) {
		network := memnet.New(1)
		s := agenttest.Simulate(t, network, 3)
		var dir string
		out := s.Add().Joins(s.Nodes[0].Token("edge"))
		out.Change = func(o *cluster.Options) { dir = o.Dir }
		out.Start()
		s.AwaitMembers(4)
		ctx, cancel := within(30 * time.Second)
		defer cancel()
		if _, err := s.Nodes[1].Cluster.RemoveMember(ctx, out.ID, true); err != nil {
			t.Fatal(err)
		}
		wantOneKey(t, s.Nodes[0], 1, 3, 30*time.Second)
		<-time.After(time.Minute)
		id, err := nodeauth.Open(nodeauth.Options{Path: filepath.Join(dir, "identity"), Node: out.ID})
		if err != nil {
			t.Fatal(err)
		}
		if its := nodeauth.GossipKeyID(id.GossipKeys()[0]); its == keyringOf(t, s.Nodes[0]).Keys[0] {
			t.Error("the revoked node has the next key")
		}
		out.Stop()
		for _, n := range s.Nodes[:3] {
			raw, err := network.Host(out.IP).Dial(t.Context(), n.IP+":7946")
			if err != nil {
				t.Fatal(err)
			}
			conn, _, err := id.Client(t.Context(), raw, nodeauth.ProtocolPeer, "")
			if err == nil {
				request, _ := http.NewRequest(http.MethodGet, "http://node/node/keys", nil)
				if err = request.Write(conn); err == nil {
					_, err = conn.Read(make([]byte, 1))
				}
			}
			raw.Close()
			if err == nil {
				t.Errorf("%s answers a revoked node", n.Name)
			}
		}
	})
}
