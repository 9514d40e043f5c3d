package gossip

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

// joinAll makes all nodes join through the first one at the same time. It returns the time until each knows all
// others.
func (c *cluster) joinAll(t *testing.T) time.Duration {
	t.Helper()
	began := time.Now()
	var joining sync.WaitGroup
	for _, n := range c.nodes[1:] {
		joining.Go(func() {
			if err := n.peer.Join(context.Background(), c.leader().address()); err != nil {
				t.Errorf("%s: %v", n.id(), err)
			}
		})
	}
	joining.Wait()
	c.wantMembers(t, len(c.nodes), time.Minute)
	return time.Since(began)
}

// disturb causes faults that end before any node is declared dead, and makes changes during each. All nodes must
// be equal soon after it.
func (s scene) disturb(t *testing.T, o *owners, living []*node) {
	c, r := o.cluster, rand.New(rand.NewPCG(s.seed, 7))
	for _, n := range c.nodes {
		c.net.Host(n.ip).SetLoss(0)
		if !slices.Contains(living, n) {
			n.stop()
		}
	}
	o.raise(t)
	c.wantMembers(t, s.size, time.Minute)
	for _, fault := range []struct {
		name       string
		begin, end func()
	}{
		{"the loss of a fifth of all packets", func() { c.net.SetLoss(lossyShare) }, func() { c.net.SetLoss(0) }},
		{"a partition of 3 s", func() { c.halve(r) }, c.net.Heal},
		{"the restart of one in twenty", func() { c.stopSome(r, s.size/20) }, func() { o.raise(t) }},
	} {
		fault.begin()
		for i := range 6 {
			o.alter(t, r, fmt.Sprint(fault.name, i))
			<-time.After(500 * time.Millisecond)
		}
		fault.end()
		took := o.wantDigests(t, equalWithin)
		t.Logf("%d nodes, links of %v, after %s: equal within %v", s.size, s.link, fault.name, took)
		o.alter(t, r, "after "+fault.name)
		o.wantDigests(t, equalWithin)
		c.wantMembers(t, s.size, time.Minute)
	}
	// After a minute, the halves have declared each other dead. They must find each other again.
	c.halve(r)
	o.alter(t, r, "apart")
	<-time.After(time.Minute)
	o.alter(t, r, "a minute of partition")
	if living := c.leader().living(); living > s.size/2+1 {
		t.Errorf("after a minute of partition, %d are still considered alive", living)
	}
	c.net.Heal()
	found := c.wantMembers(t, s.size, 45*time.Second)
	t.Logf("%d nodes, links of %v, after a minute in two halves: all know each other after %v, and are equal %v later", s.size, s.link, found, o.wantDigests(t, equalWithin))
}

// alter makes changes on the leader and some other nodes.
func (o *owners) alter(t *testing.T, r *rand.Rand, what string) {
	o.leader().write(t, kv.Put("gateway/routes/shop", []byte(what)))
	for range 10 {
		if n := o.nodes[r.IntN(len(o.nodes))]; n.peer != nil && o.own[n] != nil {
			o.put(t, n, 1, what)
		}
	}
}

// halve partitions the network into two halves.
func (c *cluster) halve(r *rand.Rand) {
	var sides [2][]string
	for i, at := range r.Perm(len(c.nodes)) {
		sides[i%2] = append(sides[i%2], c.nodes[at].ip)
	}
	c.net.Partition(sides[0], sides[1])
}

// stopSome stops that many nodes, but never the leader.
func (c *cluster) stopSome(r *rand.Rand, many int) {
	for _, at := range r.Perm(len(c.nodes) - 1)[:max(many, 1)] {
		c.nodes[at+1].stop()
	}
}

// raise starts all stopped nodes, and begins an incarnation for those without one.
func (o *owners) raise(t *testing.T) {
	t.Helper()
	for _, n := range o.nodes {
		down := n.peer == nil
		if down {
			n.start(t)
			n.join(t, o.leader())
		}
		if down || o.own[n] == nil {
			o.begin(t, n)
		}
	}
}

// wantDigests waits until all running nodes have the leader's state of both kinds of keys.
func (o *owners) wantDigests(t *testing.T, within time.Duration) time.Duration {
	t.Helper()
	began := time.Now()
	o.wantSame(t, within)
	eventually(t, within-time.Since(began), "equal ephemeral keys", func() bool {
		return !slices.ContainsFunc(o.up(), func(n *node) bool { return n.store.OwnerDigest() != o.leader().store.OwnerDigest() })
	})
	return time.Since(began)
}

// TestRealMembership is like TestPitfall22AThousandNodes, but with the real, encrypted memberlist instead of the
// roster, and with faults at the end. Because that is expensive, it uses few nodes: a hundred with
// GRAPEVINE_LONG, or the number in GRAPEVINE_REAL. The limits are the same.
func TestRealMembership(t *testing.T) {
	testutil.Extended(t)
	withoutRace(t)
	size := 20
	if long() {
		size = 100
	} else if testutil.Short() {
		size = 10
	}
	if n, err := strconv.Atoi(os.Getenv("GRAPEVINE_REAL")); err == nil {
		size = n
	}
	for _, tt := range scaleGoals {
		t.Run(tt.name, func(t *testing.T) {
			s := scene{size: size, seed: 1, link: tt.link, dead: 0.01, lossy: 0.01, changes: 5, broadcast: true, real: true}
			out := s.play(t)
			t.Logf("%d nodes that join at once know each other after %v", size, out.joined)
			if p99 := table(t, fmt.Sprintf("%d nodes, real membership, %s", size, tt.name), []outcome{out}); p99 > tt.goal {
				t.Errorf("p99 %v, goal %v", p99, tt.goal)
			}
		})
	}
}

// TestIdleCost measures the traffic of idle nodes, including memberlist's probes and its full exchanges, which
// grow with the number of members.
func TestIdleCost(t *testing.T) {
	testutil.Extended(t)
	withoutRace(t)
	size := 20
	if long() {
		size = 100
	} else if testutil.Short() {
		size = 10
	}
	if n, err := strconv.Atoi(os.Getenv("GRAPEVINE_REAL")); err == nil {
		size = n
	}
	inBubble(t, func(t *testing.T, c *cluster) {
		c.log = slog.New(slog.DiscardHandler)
		o := withOwners(c)
		for range size {
			c.add(t).start(t)
		}
		c.joinAll(t)
		o.raise(t)
		c.leader().write(t, kv.Put("a", nil))
		o.wantDigests(t, time.Minute)
		<-time.After(2 * time.Minute)
		const during = 5 * time.Minute
		before := sentBy(c.nodes)
		<-time.After(during)
		after := sentBy(c.nodes)
		each := float64(size) * during.Seconds()
		perSecond := float64(after.Bytes-before.Bytes) / each
		t.Logf("%d nodes: an idle one sends %.0f bytes and %.1f messages a second", size, perSecond,
			float64(after.Packets+after.Writes-before.Packets-before.Writes)/each)
		if perSecond > 1024 {
			t.Errorf("%.0f bytes a second, want at most 1024", perSecond)
		}
	})
}
