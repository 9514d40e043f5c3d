package gossip

import (
	"bytes"
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

// Tests named TestPitfall with a number each cover a known fault of another product.
// docs/design/replication.md#known-pitfalls lists them. Most are next to the code that they test.

// fill writes the given number of keys in transactions of the maximum size.
func fill(t *testing.T, writer *node, keys int) {
	t.Helper()
	for from := 0; from < keys; from += 10_000 {
		var ops []kv.Op
		for i := from; i < min(from+10_000, keys); i++ {
			ops = append(ops, kv.Put(kv.Key(fmt.Sprintf("gateway/routes/r%07d", i)), fmt.Appendf(nil, "%-200d", i)))
		}
		writer.write(t, ops...)
	}
}

// Pitfall 9: new nodes could not join when the state was larger than memberlist's limit for push/pull. This test
// uses real time and real sockets.
func TestPitfall9ManyKeysLetANewNodeJoin(t *testing.T) {
	testutil.Extended(t)
	withoutRace(t)
	for _, keys := range []int{100_000, 200_000} {
		if keys > 100_000 && !long() {
			continue
		}
		t.Run(fmt.Sprint(keys), func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			leader := loopbackNode(t, "leader", Voter)
			fill(t, &node{store: leader.store}, keys)
			began := time.Now()
			late := loopbackNode(t, "late", Edge)
			if err := late.peer.Join(ctx, leader.address); err != nil {
				t.Fatal(err)
			}
			joined := time.Since(began)
			late.await(t, ctx, leader.store.View().Rev())
			t.Logf("%d keys: joined after %v, up to date after %v", keys, joined, time.Since(began))
			late.peer.Close() // the counter is updated after the store
			if late.store.View().Len() != keys || late.peer.Counts().Snapshots != 1 {
				t.Errorf("the new node has %d keys from %d snapshots", late.store.View().Len(), late.peer.Counts().Snapshots)
			}
		})
	}
}

// Pitfall 15: broadcasts accumulated in a node that was alone.
func TestPitfall15NoBacklogWhenAlone(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		planes := withPlanes(c)
		c.start(t, 1)
		alone := c.nodes[0]
		for range 1000 {
			planes[alone].count(1000)
			<-time.After(time.Millisecond)
		}
		for i := range 1000 {
			alone.write(t, kv.Put("a", fmt.Append(nil, i)))
		}
		synctest.Wait()
		f := &alone.peer.planes[0].flood
		if len(f.list) > maxFlood || f.bytes > maxFloodBytes || f.first < 900_000 {
			t.Errorf("%d changes of %d bytes are buffered, %d were dropped", len(f.list), f.bytes, f.first)
		}
		if len(alone.peer.reorder.list) > 0 || len(alone.peer.links) > 0 || len(alone.peer.inbox) > 0 {
			t.Error("some changes are buffered")
		}
	})
}

// Pitfall 16: two queues that each filled a packet made one that was too large. Here memberlist has no queue,
// because it never gets anything to broadcast.
func TestPitfall16NothingIsBroadcast(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		planes := withPlanes(c)
		c.start(t, 2)
		planes[c.nodes[0]].count(500)
		fillUp := bytes.Repeat([]byte("x"), 1000)
		for i := range 50 {
			c.leader().write(t, kv.Put(kv.Key(fmt.Sprint("k", i)), fillUp))
			if got := c.leader().peer.GetBroadcasts(3, 1400); len(got) != 0 {
				t.Fatalf("%d messages are to be broadcast", len(got))
			}
		}
		c.wantSame(t, 5*time.Second)
		c.wantSamePlanes(t, planes, 5*time.Second)
	})
}

// A file of 2,000 keys is one revision, and is sent to each node once.
func TestManyKeysAreOneTransfer(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.start(t, 5)
		c.leader().write(t, kv.Put("a", nil))
		c.wantSame(t, 10*time.Second)
		c.wantLinks(t)
		before, rev := c.counts(), c.leader().store.View().Rev()
		fill(t, c.leader(), 2000)
		t.Logf("2,000 keys: all nodes have them after %v", c.wantSame(t, time.Second))
		after := c.counts()
		if got := c.leader().store.View().Rev(); got != rev.Next() {
			t.Errorf("the leader went from revision %[2]s to %[1]s", got, rev)
		}
		if got := after.Applied - before.Applied; got != 4 {
			t.Errorf("%d changes were applied on 4 nodes", got)
		}
		if after.PullsServed != before.PullsServed || after.PushesSkipped != before.PushesSkipped {
			t.Errorf("pulls: %d, skipped: %d", after.PullsServed-before.PullsServed, after.PushesSkipped-before.PushesSkipped)
		}
	})
}

// Changes that arrive before earlier ones are held until those arrive. Their number is limited.
func TestEarlyChangesAreHeld(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.change = func(_ *node, o *Options) {
			o.Neighbours = func(Neighbourhood) []NodeID { return nil }
			o.Timings.Heads = time.Hour
		}
		c.start(t, 2)
		c.leader().write(t, kv.Put("a", nil))
		us := c.nodes[1]
		if err := us.store.Restore(c.leader().store.Snapshot()); err != nil {
			t.Fatal(err)
		}
		stream := Operators(c.leader().store, verify)
		var pushes []changes
		for i := range maxBuffered + 50 {
			since := stream.Head()
			commit := c.leader().write(t, kv.Put("a", fmt.Append(nil, i)))
			pushes = append(pushes, changes{stream: OperatorStream, since: since, upTo: stream.Head(), list: [][]byte{kv.AppendCommit(nil, commit)}})
		}
		from := us.peer.members.find(c.leader().id())
		for i := len(pushes) - 1; i > 0; i-- {
			if err := us.peer.takePush(from, pushes[i], true); err != nil {
				t.Fatal(err)
			}
		}
		if got := len(us.peer.reorder.list); got != maxBuffered {
			t.Errorf("%d are buffered, want %d", got, maxBuffered)
		}
		// The held changes are the latest. When the missing ones arrive, they are applied too.
		for i := range 50 {
			if err := us.peer.takePush(from, pushes[i], false); err != nil {
				t.Fatal(err)
			}
		}
		if got := us.store.View().Head(); got.Hash != stream.Head().Hash {
			t.Errorf("at %s, want %s", got.Rev, stream.Head().Rev)
		}
		if us.peer.reorder.bytes != 0 || len(us.peer.reorder.list) != 0 {
			t.Errorf("%d are still buffered, %d bytes", len(us.peer.reorder.list), us.peer.reorder.bytes)
		}
	})
}

// When streams stall after packet loss, a small change still arrives at once, because it is also sent in a
// packet.
func TestSmallPushesUsePackets(t *testing.T) {
	withoutRace(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		c.start(t, 5)
		c.leader().write(t, kv.Put("a", nil))
		c.wantSame(t, 10*time.Second)
		c.wantLinks(t)
		c.net.SetRetransmit(200 * time.Millisecond)
		c.net.SetLoss(0.2)
		fast := 0
		const writes = 50
		for i := range writes {
			c.leader().write(t, kv.Put("a", fmt.Append(nil, i)))
			if c.wantSame(t, 10*time.Second) < 10*time.Millisecond {
				fast++
			}
			<-time.After(2 * time.Second)
		}
		t.Logf("%d of %d were on all nodes within 10 ms at 20 %% loss", fast, writes)
		if fast < writes/2 {
			t.Errorf("%d of %d were fast", fast, writes)
		}
	})
}
