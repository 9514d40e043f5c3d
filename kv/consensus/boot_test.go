package consensus_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/internal/testing/memnet"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
	"grapevine/kv/consensus"
)

// onDisk returns a cluster whose nodes store their data on disk.
func onDisk(t *testing.T, seed uint64, size int) *cluster {
	c := newCluster(t, seed, size)
	c.dir = t.TempDir()
	return c
}

// If all nodes are killed, they recover everything from their snapshots and logs.
func TestRestartOnDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := onDisk(t, 11, 3)
		c.change = func(_ *node, o *consensus.Options) { o.Timing.TrailingEntries = 2 }
		defer c.stop()
		c.begin()
		for round := range 3 {
			for n := range 10 {
				c.nodes[n%3].mustPut(kv.Key(fmt.Sprint("k", n)), fmt.Sprint(round))
			}
			if round == 1 {
				if err := c.leader().raft.TakeSnapshot(); err != nil {
					t.Fatal(err)
				}
			}
			c.agree()
			head := c.nodes[0].store.View().Head()
			for _, n := range c.nodes {
				n.kill()
			}
			for _, n := range c.nodes {
				n.start()
			}
			c.leader()
			c.agree()
			if now := c.nodes[0].store.View().Head(); now != head {
				t.Fatalf("round %d: the head was %+v and is %+v", round, head, now)
			}
		}
	})
}

// A lost store is restored from raft's snapshot and log.
func TestLostStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := onDisk(t, 12, 3)
		c.change = func(_ *node, o *consensus.Options) { o.Timing.TrailingEntries = 1 }
		defer c.stop()
		c.begin()
		for n := range 10 {
			c.nodes[0].mustPut(kv.Key(fmt.Sprint("before", n)), "1")
		}
		n := c.nodes[2]
		c.agree()
		if err := n.raft.TakeSnapshot(); err != nil {
			t.Fatal(err)
		}
		c.nodes[0].mustPut("after", "1")
		c.agree()
		head := n.store.View().Head()
		n.kill()
		if err := os.Remove(filepath.Join(n.path(), "kv.db")); err != nil {
			t.Fatal(err)
		}
		n.start()
		c.agree()
		if now := n.store.View().Head(); now != head || n.store.View().Len() != 11 {
			t.Errorf("the head was %+v and is %+v, with %d keys", head, now, n.store.View().Len())
		}
	})
}

// Readers see committed changes before the store's file has them. Even if a crash of all nodes loses these
// changes from all files, no acknowledged write and no request id is lost, and no node has to rejoin.
func TestLostTailOfStore(t *testing.T) {
	for _, size := range []int{1, 3} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { loseTails(t, onDisk(t, 17, size)) })
		})
	}
}

func loseTails(t *testing.T, c *cluster) {
	defer c.stop()
	c.begin()
	c.leader().mustPut("a", "1")
	c.agree()
	files := map[*node][]byte{}
	for _, n := range c.nodes {
		n.kill()
		file, err := os.ReadFile(filepath.Join(n.path(), "kv.db"))
		if err != nil {
			t.Fatal(err)
		}
		files[n] = file
	}
	for _, n := range c.nodes {
		n.start()
	}
	txn := kv.Txn{ID: "once", Then: []kv.Op{kv.Put("b", []byte("1"))}}
	ctx, cancel := context.WithTimeout(t.Context(), within)
	defer cancel()
	done, err := c.leader().raft.Propose(ctx, txn)
	if err != nil {
		t.Fatal(err)
	}
	c.leader().mustPut("c", "1")
	c.agree()
	head := c.leader().store.View().Head()
	for _, n := range c.nodes {
		n.kill()
		if err := os.WriteFile(filepath.Join(n.path(), "kv.db"), files[n], 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, n := range c.nodes {
		n.start()
	}
	again, err := c.leader().raft.Propose(ctx, txn)
	if err != nil || again.Rev != done.Rev {
		t.Errorf("the repeated request returned revision %s, %v; want %s", again.Rev, err, done.Rev)
	}
	c.agree()
	if now := c.leader().store.View().Head(); now != head {
		t.Errorf("the head was %+v and is %+v", head, now)
	}
}

// A node whose log is lost or damaged has lost its votes. It gets ErrRejoin, and joins as a learner with a new
// server id and the data of its store.
func TestLostLog(t *testing.T) {
	for name, harm := range map[string]func(dir string) error{
		"lost": os.RemoveAll,
		"damaged": func(dir string) error {
			path := filepath.Join(dir, "raft.db")
			file, err := os.ReadFile(path)
			if err != nil {
				return err
			}
			for at := 0; at < 8192; at++ {
				file[at] ^= 0x55
			}
			return os.WriteFile(path, file, 0o600)
		},
		"older than the store": func(dir string) error { return replaceLog(dir) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := onDisk(t, 13, 3)
				defer c.stop()
				c.begin()
				n := c.nodes[2]
				c.leader().mustPut("a", "1")
				c.agree()
				n.kill()
				raftDir := filepath.Join(n.path(), "raft")
				if name == "older than the store" {
					if err := os.CopyFS(raftDir+".older", os.DirFS(raftDir)); err != nil {
						t.Fatal(err)
					}
					n.start()
					c.leader().mustPut("b", "2")
					c.agree()
					n.kill()
				}
				if err := harm(raftDir); err != nil {
					t.Fatal(err)
				}
				if err := n.tryStart(); !errors.Is(err, consensus.ErrRejoin) {
					t.Fatalf("got %v; want ErrRejoin", err)
				}
				if _, err := os.Stat(raftDir); err == nil {
					if _, err := consensus.Archive(raftDir); err != nil {
						t.Fatal(err)
					}
				}
				n.server = n.name + ".2"
				n.start()
				leader := c.leader()
				change := func(kind consensus.ChangeKind, server string) {
					t.Helper()
					_, index := leader.raft.Configuration()
					step := consensus.Change{Kind: kind, Server: server, Address: n.asServer(false).Address}
					if err := leader.raft.Change(t.Context(), step, index); err != nil {
						t.Fatal(err)
					}
				}
				change(consensus.Remove, n.name)
				change(consensus.AddLearner, n.server)
				leader.mustPut("c", "3")
				c.agree()
				if role := n.raft.Role(); role != consensus.RoleLearner {
					t.Errorf("the node's role is %s", role)
				}
			})
		})
	}
}

func replaceLog(dir string) error {
	return errors.Join(os.RemoveAll(dir), os.Rename(dir+".older", dir))
}

// A node that pulled the keys before it joined raft keeps them, and skips the log entries that they already
// include. This also works if it restarts in between.
func TestJoinsAheadOfTheSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := onDisk(t, 14, 1)
		defer c.stop()
		c.begin()
		leader := c.nodes[0]
		for n := range 5 {
			leader.mustPut(kv.Key(fmt.Sprint("k", n)), "1")
		}
		joiner := c.add()
		if err := joiner.openStore(); err != nil {
			t.Fatal(err)
		}
		if err := joiner.store.Restore(leader.store.Snapshot()); err != nil { // simulates a pull
			t.Fatal(err)
		}
		epoch := leader.store.View().Head()
		joiner.start()
		step := consensus.Change{Kind: consensus.AddLearner, Server: joiner.server, Address: joiner.asServer(false).Address}
		if err := leader.raft.Change(t.Context(), step, 0); err != nil {
			t.Fatal(err)
		}
		c.eventually("the joining node is in raft", joiner.raft.InRaft)
		joiner.kill()
		joiner.start()
		leader.mustPut("later", "1")
		c.agree()
		if rev := joiner.store.View().Rev(); rev.Rev != epoch.Rev.Rev+1 {
			t.Errorf("it is at %s", rev)
		}
		if commits, err := joiner.store.History("", kv.Rev{}, 0); err != nil || len(commits) == 0 {
			t.Errorf("the joining node's history has %d commits, %v", len(commits), err)
		}
	})
}

// If two of three disks are lost, the third node recovers alone in a new epoch, and others join it.
func TestRecoverAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := onDisk(t, 15, 3)
		defer c.stop()
		c.begin()
		c.leader().mustPut("a", "1")
		c.agree()
		for _, n := range c.nodes {
			n.kill()
		}
		survivor := c.nodes[1]
		c.nodes = []*node{survivor}
		if err := survivor.openStore(); err != nil {
			t.Fatal(err)
		}
		if _, err := consensus.Archive(filepath.Join(survivor.path(), "raft")); err != nil {
			t.Fatal(err)
		}
		if err := survivor.store.NewEpoch([16]byte{1}, nil); err != nil {
			t.Fatal(err)
		}
		survivor.server += ".2"
		survivor.start()
		if err := survivor.raft.Bootstrap(survivor.asServer(true)); err != nil {
			t.Fatal(err)
		}
		result := survivor.mustPut("b", "2")
		if result.Rev.Epoch != 2 || result.Rev.Rev != 2 {
			t.Errorf("revision %s; want 2.2", result.Rev)
		}
	})
}

// If the disk with a node's store is full, the other nodes continue without that node. It recovers without
// intervention when there is space.
func TestFullDisk(t *testing.T) {
	small := testutil.SmallDisk(t, "size=64m")
	synctest.Test(t, func(t *testing.T) {
		c := onDisk(t, 16, 3)
		defer c.stop()
		full := c.nodes[0]
		if err := os.Symlink(small, full.path()); err != nil {
			t.Fatal(err)
		}
		// Only the store is on the full disk, not raft's log.
		c.change = func(n *node, o *consensus.Options) { o.Dir = filepath.Join(c.dir, "raft-"+n.name) }
		c.begin()
		c.leader().mustPut("a", "1")
		filler := filepath.Join(small, "filler")
		if err := os.WriteFile(filler, make([]byte, 61<<20), 0o600); !errors.Is(err, syscall.ENOSPC) && err != nil {
			t.Fatal(err)
		}
		other := c.nodes[1]
		for n := range 18 {
			other.mustPut(kv.Key(fmt.Sprint("large/", n)), string(make([]byte, 200<<10)))
		}
		c.eventually("the problem", func() bool { return errors.Is(full.raft.Problem(), kv.ErrDiskFull) })
		other.mustPut("b", "2")
		if err := os.Remove(filler); err != nil {
			t.Fatal(err)
		}
		for n := range 18 {
			other.mustPut(kv.Key(fmt.Sprint("large/", n)), "")
		}
		c.eventually("no problem", func() bool { return full.raft.Problem() == nil })
		c.agree()
		ctx, cancel := context.WithTimeout(t.Context(), within)
		defer cancel()
		if _, err := full.raft.Read(ctx); err != nil {
			t.Error(err)
		}
	})
}

// Leadership moves immediately when it is transferred to a given node, and when the leader shuts down.
func TestHandOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 17, 3)
		defer c.stop()
		c.begin()
		leader := c.leader()
		leader.mustPut("a", "1")
		to := c.others(leader)[0]
		began := time.Now()
		if err := leader.raft.TransferLeadership(t.Context(), to.server); err != nil {
			t.Fatal(err)
		}
		if now := c.leader(to); now != to {
			t.Error("another node leads")
		}
		if took := time.Since(began); took > 250*time.Millisecond {
			t.Errorf("it took %v", took)
		}
		to.mustPut("b", "2")
		// At a shutdown, leadership goes to a live node.
		dead, alive := c.others(to)[0], c.others(to)[1]
		<-time.After(time.Second) // until the leader knows that all nodes are up to date
		dead.host.PowerOff()      // connections to it time out, instead of being refused
		dead.kill()
		<-time.After(4 * time.Second) // until the dead node counts as unreachable
		began = time.Now()
		to.end(t.Context())
		if now := c.leader(alive); now != alive {
			t.Error("no node leads")
		}
		if took := time.Since(began); took > 250*time.Millisecond {
			t.Errorf("the shutdown and the next leader took %v", took)
		}
		if err := alive.raft.TransferLeadership(t.Context(), ""); err == nil {
			t.Error("leadership was transferred, but no other node is alive")
		}
	})
}

// A server that responds to heartbeats, but doesn't receive entries, can't take over. The leader continues.
func TestWritesContinueAfterAFailedHandOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 17, 3)
		defer c.stop()
		c.begin()
		leader := c.leader()
		to := c.others(leader)[0]
		c.net.SetLink(leader.ip, to.ip, memnet.Link{MTU: 1000})
		for _, key := range []kv.Key{"a", "b"} {
			leader.mustPut(key, strings.Repeat("x", 20_000))
			if err := leader.raft.TransferLeadership(t.Context(), to.server); err == nil {
				t.Fatal("a server that lacks entries has taken over")
			}
		}
		began := time.Now()
		leader.mustPut("c", "1")
		if took := time.Since(began); took > 250*time.Millisecond {
			t.Errorf("the next write took %v", took)
		}
	})
}

// If there is no disk space for the next snapshot, the node deletes the log entries that the last snapshot includes. If
// the log is still too long, NoRoom returns an error. The node continues to work, even after a restart.
func TestNoSpaceForASnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := onDisk(t, 19, 1)
		defer c.stop()
		var full atomic.Bool
		c.change = func(_ *node, o *consensus.Options) {
			o.Timing.LogBytes = 1 << 20
			o.Room = func(int64) error {
				if full.Load() {
					return kv.ErrDiskFull
				}
				return nil
			}
		}
		c.begin()
		node := c.leader()
		node.mustPut("a", "1")
		if err := node.raft.TakeSnapshot(); err != nil {
			t.Fatal(err)
		}
		_, snapshot := node.raft.LogBounds()
		node.mustPut("b", "2")
		full.Store(true)
		c.eventually("a shorter log", func() bool { first, _ := node.raft.LogBounds(); return first == snapshot+1 })
		if err := node.raft.NoRoom(); err != nil {
			t.Errorf("the log is short, but NoRoom returned %v", err)
		}
		for n := range 20 {
			node.mustPut("large", strings.Repeat(fmt.Sprint(n%10), 100<<10))
		}
		c.eventually("a problem", func() bool { return errors.Is(node.raft.NoRoom(), kv.ErrDiskFull) })
		want := node.store.View().Head()
		node.kill()
		node.start()
		c.leader()
		if got := node.store.View().Head(); got != want {
			t.Errorf("after a restart the store is at %s; want %s", got.Rev, want.Rev)
		}
		full.Store(false)
		c.eventually("no problem", func() bool { first, _ := node.raft.LogBounds(); return node.raft.NoRoom() == nil && first > snapshot+2 })
	})
}
