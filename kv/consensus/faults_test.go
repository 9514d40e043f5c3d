package consensus_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"grapevine/kv"
	"grapevine/kv/consensus"
)

// hashicorp/raft #503: if the leader's disk hangs, the other nodes elect another leader. The old leader follows
// it when the disk works again.
func TestHangingDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 503, 3)
		defer c.stop()
		c.begin()
		leader := c.leader()
		leader.mustPut("a", "1")
		term := leader.raft.Term()
		back := make(chan struct{})
		leader.storage.SetFault(func(string) error { <-back; return nil })
		rest := c.others(leader)
		hung := make(chan error, 1)
		go func() {
			_, err := leader.put("b", "2")
			hung <- err
		}()
		began := time.Now()
		next := c.leader(rest...)
		// Heartbeats end after 3 s, the followers notice that within 3 s, and their votes take a few round trips.
		limit := 3*time.Second + 3*time.Second + 50*time.Millisecond + splitVotes(term, next)
		if took := time.Since(began); took > limit {
			t.Errorf("another node led after %v", took)
		}
		rest[0].mustPut("c", "3")
		// The node whose disk hangs knows that it no longer leads, and reports the reason.
		if to, here, _ := leader.raft.Leader(); here || to.Address != "" {
			t.Errorf("the hanging node reports %+v as the leader, itself: %t", to, here)
		}
		for _, peer := range leader.raft.Peers() {
			if peer.Leader {
				t.Errorf("the hanging node says that %s leads", peer.ID)
			}
		}
		if err := leader.raft.Problem(); !errors.As(err, new(*consensus.HangError)) {
			t.Errorf("the hanging node's problem is %v; want a HangError", err)
		}

		// Requests through the node with the hanging disk reach the others, and return when their context ends.
		leader.mustPut("d", "4")
		soon, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		began = time.Now()
		if _, err := leader.raft.Read(soon); err == nil {
			t.Error("the hanging node received writes")
		}
		if took := time.Since(began); took > 2*time.Second {
			t.Errorf("a read with a timeout of one second returned after %v", took)
		}
		close(back)
		leader.storage.SetFault(nil)
		if err := <-hung; err != nil {
			t.Errorf("the write through the hanging node: %v", err)
		}
		c.agree()
		if err := leader.raft.Problem(); err != nil {
			t.Errorf("the node's problem after the disk recovered is %v", err)
		}
		if count := leader.store.View().Len(); count != 4 {
			t.Errorf("%d keys; want 4", count)
		}
	})
}

// On a slow disk, calls return when their context ends.
func TestSlowDiskAndContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 504, 1)
		defer c.stop()
		c.begin()
		n := c.leader()
		n.mustPut("a", "1")
		back := make(chan struct{})
		n.storage.SetFault(func(string) error { <-back; return nil })
		hung := make(chan error, 1)
		go func() {
			_, err := n.put("b", "2")
			hung <- err
		}()
		<-time.After(time.Second)
		for name, ask := range map[string]func(context.Context) error{
			"read": func(ctx context.Context) error { _, err := n.raft.Read(ctx); return err },
			"change": func(ctx context.Context) error {
				return n.raft.Change(ctx, consensus.Change{Kind: consensus.Remove, Server: "x"}, 0)
			},
		} {
			soon, cancel := context.WithTimeout(t.Context(), time.Second)
			began := time.Now()
			if err := ask(soon); err == nil {
				t.Errorf("%s: no error", name)
			}
			cancel()
			if took := time.Since(began); took > 2*time.Second {
				t.Errorf("%s: returned after %v", name, took)
			}
		}
		close(back)
		n.storage.SetFault(nil)
		if err := <-hung; err != nil {
			t.Error(err)
		}
	})
}

// If the log can't be written, for example because the disk is full, the leadership moves and no process exits.
// The node recovers without intervention.
func TestFailingLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 28, 3)
		defer c.stop()
		c.begin()
		leader := c.leader()
		leader.mustPut("a", "1")
		full := fmt.Errorf("raft.db: %w", kv.ErrDiskFull)
		leader.storage.SetFault(func(string) error { return full })
		if _, err := leader.put("b", "2"); err != nil {
			t.Errorf("a write while the leader's disk is full: %v", err)
		}
		if now := c.leader(c.others(leader)...); now == leader {
			t.Error("the node with the full disk still leads")
		}
		c.eventually("the problem", func() bool { return errors.Is(leader.raft.Problem(), kv.ErrDiskFull) })
		leader.storage.SetFault(nil)
		c.agree()
		c.eventually("no problem", func() bool { return leader.raft.Problem() == nil })
		leader.mustPut("c", "3")
		c.agree()
	})
}

// If a new term can't be written, raft would panic. The node waits instead.
func TestUnwritableTerm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 29, 3)
		defer c.stop()
		c.begin()
		leader := c.leader()
		leader.mustPut("a", "1")
		rest := c.others(leader)
		for _, n := range rest {
			n.storage.SetFault(func(write string) error {
				if write == "CurrentTerm" {
					return errors.New("input/output error")
				}
				return nil
			})
		}
		leader.kill()
		<-time.After(20 * time.Second)
		if rest[0].raft.Problem() == nil && rest[1].raft.Problem() == nil {
			t.Error("no node reports a problem")
		}
		for _, n := range rest {
			n.storage.SetFault(nil)
		}
		rest[0].mustPut("b", "2")
		leader.start()
		c.agree()
	})
}

// Nodes that restart repeatedly with the same bootstrap flags remain one cluster.
func TestRestartWithBootstrapFlags(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 4, 3)
		defer c.stop()
		c.begin()
		c.leader().mustPut("a", "1")
		c.agree()
		epoch := c.nodes[0].store.View().Head().EpochID
		var servers []consensus.Server
		for _, n := range c.nodes {
			servers = append(servers, n.asServer(true))
		}
		for n := range 100 {
			for _, node := range c.nodes {
				node.kill()
			}
			for _, node := range c.nodes {
				node.start()
			}
			if err := c.nodes[0].raft.Bootstrap(servers...); !errors.Is(err, consensus.ErrHasState) {
				t.Fatalf("start %d: bootstrap returned %v; want ErrHasState", n, err)
			}
		}
		c.nodes[1].mustPut("b", "2")
		c.agree()
		for _, node := range c.nodes {
			if node.store.View().Head().EpochID != epoch || node.store.View().Len() != 2 {
				t.Errorf("node %s is at %+v with %d keys", node.name, node.store.View().Head(), node.store.View().Len())
			}
		}
	})
}

// Two of three nodes lose their disks and bootstrap a new cluster with the same flags. The third node never
// loses the old state: it either stays separate, or is elected and spreads the old state.
func TestMajorityLostDisks(t *testing.T) {
	for seed := range uint64(4) {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, seed, 3)
			defer c.stop()
			c.begin()
			for n := range 10 {
				c.nodes[0].mustPut("old", fmt.Sprint(n))
			}
			c.agree()
			old := c.nodes[2]
			head := old.store.View().Head()
			for _, n := range c.nodes {
				n.kill()
			}
			for _, n := range c.nodes[:2] {
				n.store.Close()
				n.store, n.storage = nil, nil
			}
			late := seed%2 == 0 // whether the third node starts after the others have formed a cluster
			if !late {
				old.start()
			}
			var servers []consensus.Server
			for _, n := range c.nodes {
				servers = append(servers, n.asServer(true))
			}
			for _, n := range c.nodes[:2] {
				n.start()
			}
			if err := c.nodes[0].raft.Bootstrap(servers...); err != nil && late {
				t.Fatal(err)
			}
			if late {
				c.nodes[1].mustPut("new", "0")
				old.start()
			}
			check := func(when string) {
				t.Helper()
				now, err := old.store.At(head.Rev)
				if err != nil || now.Head().Hash != head.Hash {
					t.Errorf("%s: the old state is at %+v, %v", when, old.store.View().Head(), err)
				}
			}
			c.nodes[1].mustPut("new", "1")
			<-time.After(20 * time.Second)
			check("after a while")
			old.kill()
			old.start()
			check("after a restart")
			kept := old.store.View().Rev().Rev == head.Rev.Rev
			given := c.nodes[1].store.View().Head().EpochID == head.EpochID
			if kept == given {
				t.Errorf("the third node has the old revision: %t, the new cluster has the old epoch: %t; want exactly one", kept, given)
			}
			if given {
				return
			}
			// The third node must not confirm writes of the new cluster, so one of the other two has no majority
			// alone.
			c.nodes[1].kill()
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			defer cancel()
			if result, err := c.nodes[0].raft.Propose(ctx, put("alone")); err == nil {
				t.Errorf("a write was acknowledged by one of two: %+v", result)
			}
		})
	}
}

// A voter that was removed while it was disconnected does not disturb the cluster when it returns.
func TestRemovedVoterReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 6, 3)
		defer c.stop()
		c.begin()
		leader := c.leader()
		leader.mustPut("a", "1")
		c.agree()
		removed := c.others(leader)[0]
		c.net.Partition(ips(removed), ips(c.others(removed)...))
		<-time.After(5 * time.Second)
		_, index := leader.raft.Configuration()
		if err := leader.raft.Change(t.Context(), consensus.Change{Kind: consensus.Remove, Server: removed.server}, index); err != nil {
			t.Fatal(err)
		}
		term := leader.raft.Term()
		c.net.Heal()
		<-time.After(30 * time.Second)
		if now := leader.raft.Term(); now != term || c.leader() != leader {
			t.Errorf("term %d, then %d; %s leads", term, now, c.leader().name)
		}
		leader.mustPut("b", "2")
	})
}

// A request that is repeated through all nodes while leaders are killed is executed only once.
func TestRepeatedRequestCommitsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 7, 3)
		defer c.stop()
		c.begin()
		c.leader()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		for n := range 10 {
			txn := kv.Txn{ID: fmt.Sprint("request ", n), Then: []kv.Op{kv.Put(kv.Key(fmt.Sprint("k", n)), nil)}}
			var asking sync.WaitGroup
			var revs sync.Map
			for _, node := range c.nodes {
				raft := node.raft
				for range 3 {
					asking.Go(func() {
						result, err := raft.Propose(ctx, txn)
						if errors.Is(err, consensus.ErrClosed) || errors.As(err, new(*consensus.UnknownError)) && raft != node.raft {
							return // it was killed with its node
						}
						if err != nil || !result.Succeeded {
							t.Errorf("request %d: %+v, %v", n, result, err)
							return
						}
						revs.Store(result.Rev, true)
					})
				}
			}
			if n%3 == 1 {
				leader := c.leader()
				leader.kill()
				leader.start()
			}
			asking.Wait()
			different := 0
			revs.Range(func(any, any) bool { different++; return true })
			if different != 1 {
				t.Errorf("request %d has %d revisions", n, different)
			}
		}
		c.agree()
		for _, node := range c.nodes {
			if rev := node.store.View().Rev().Rev; rev != 10 {
				t.Errorf("node %s is at revision %d; want 10", node.name, rev)
			}
		}
	})
}

// A new node receives a snapshot over a slow link. In the meantime, more entries are written than the log keeps.
// The node still catches up.
func TestLearnerCatchesUpUnderWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 8, 3)
		c.change = func(_ *node, o *consensus.Options) {
			o.Timing = consensus.Timing{SnapshotInterval: 500 * time.Millisecond, SnapshotEntries: 20, TrailingEntries: 10}
		}
		defer c.stop()
		c.begin()
		leader := c.leader()
		for n := range 50 {
			leader.mustPut(kv.Key(fmt.Sprint("k", n)), string(make([]byte, 100<<10)))
		}
		c.net.SetDelay(20*time.Millisecond, 40*time.Millisecond)
		learner := c.add()
		learner.start()
		var stop atomic.Bool
		var writing sync.WaitGroup
		writing.Go(func() {
			for n := 0; !stop.Load(); n++ {
				leader.mustPut("written", fmt.Sprint(n))
			}
		})
		_, index := leader.raft.Configuration()
		address := learner.asServer(false).Address
		if err := leader.raft.Change(t.Context(), consensus.Change{Kind: consensus.AddLearner, Server: learner.server, Address: address}, index); err != nil {
			t.Fatal(err)
		}
		c.eventually("the learner is caught up", func() bool {
			behind := leader.store.View().Rev().Rev - learner.store.View().Rev().Rev
			return learner.store.View().Len() == 51 && behind < 10
		})
		stop.Store(true)
		writing.Wait()
		c.agree()
		if learner.raft.Role() != consensus.RoleLearner {
			t.Errorf("the learner's role is %s", learner.raft.Role())
		}
	})
}

// When raft's main loop ends, it leaves waiting requests without a result. Their callers must still get an
// error. If a goroutine waited forever, synctest would report it.
func TestRequestsAfterTheEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 9, 1)
		defer c.stop()
		c.begin()
		node := c.leader()
		instance := node.raft.Instance()
		node.kill()
		for range 50 { // raft accepts about half of them
			if err := consensus.Verify(instance); !errors.Is(err, raft.ErrRaftShutdown) {
				t.Fatalf("a request after the end: %v", err)
			}
		}
	})
}
