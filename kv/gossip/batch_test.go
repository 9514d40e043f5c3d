package gossip

import (
	"bytes"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/internal/base/sleep"
	"grapevine/kv"
)

// withBatches starts nodes with toy planes, in which all changes can wait, except those of the last node.
func withBatches(t *testing.T, c *cluster, size int) (planes map[*node]*toyPlane, urgent *node) {
	c.change = func(_ *node, o *Options) {
		o.CanWait = func(change []byte) bool { return !bytes.Contains(change, []byte(urgent.id())) }
	}
	planes = withPlanes(c)
	c.start(t, size)
	urgent = c.nodes[size-1]
	<-time.After(30 * time.Second)
	return planes, urgent
}

// burst makes fifty changes a second on the first five nodes.
func (c *cluster) burst(planes map[*node]*toyPlane, seconds int) {
	for i := range 50 * seconds {
		<-time.After(20 * time.Millisecond)
		planes[c.nodes[i%5]].count(1)
	}
}

func TestASingleChangeDoesNotWaitForABatch(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		planes, _ := withBatches(t, c, 9)
		for _, n := range c.nodes {
			planes[n].count(1)
			c.wantSamePlanes(t, planes, 15*time.Millisecond)
			<-time.After(450 * time.Millisecond)
		}
	})
}

func TestSimultaneousChangesDoNotWaitForABatch(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		planes, _ := withBatches(t, c, 9)
		for _, n := range c.nodes[:8] {
			planes[n].count(3)
		}
		c.wantSamePlanes(t, planes, 15*time.Millisecond)
	})
}

func TestABurstTravelsInBatches(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		planes, _ := withBatches(t, c, 9)
		c.burst(planes, 1)
		before := c.counts()
		const seconds = 10
		c.burst(planes, seconds)
		after := c.counts()
		// Each of the eight links of the first tree pushes five times a second in both directions, and each other link once.
		if pushes, most := after.Pushes-before.Pushes, uint64((seconds+1)*(2*8*4+after.Neighbours)); pushes > most {
			t.Errorf("%d pushes, want at most %d", pushes, most)
		}
		if pulls := after.PullsServed - before.PullsServed; pulls > 9*2 {
			t.Errorf("%d pulls, want at most one of each node in ten seconds", pulls)
		}
		c.wantSamePlanes(t, planes, 1500*time.Millisecond)
	})
}

func TestAnUrgentChangeDoesNotWaitDuringABurst(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		planes, urgent := withBatches(t, c, 9)
		for i := range uint32(5) {
			c.burst(planes, 1)
			planes[urgent].count(1)
			<-time.After(15 * time.Millisecond)
			for _, n := range c.nodes {
				if got := planes[n].state()[string(urgent.id())]; got != i+1 {
					t.Errorf("%s has %d urgent changes, want %d", n.id(), got, i+1)
				}
			}
		}
	})
}

// Neither instances nor a repeated report end the rest of the heads, but a write does.
func TestHeadsRest(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		o := withOwners(c)
		o.start(t, 3)
		report := func() { c.nodes[1].peer.Report(kv.Rev{Epoch: 1, Rev: 1}, "table", nil) }
		report()
		<-time.After(time.Minute)
		before := c.counts().HeadsSent
		for i := range 10 {
			o.put(t, c.nodes[2], i, "value")
			report()
			<-time.After(time.Second)
		}
		if sent := c.counts().HeadsSent - before; sent > 3*livelyHeads+10 { // a probe may meet a push
			t.Errorf("%d heads were sent in 10 s", sent)
		}
		<-time.After(time.Minute)
		before = c.counts().HeadsSent
		c.leader().write(t, kv.Put("a", nil))
		<-time.After(3 * time.Second)
		if sent := c.counts().HeadsSent - before; sent < 3*livelyHeads {
			t.Errorf("%d heads were sent after a write, want %d of each node", sent, livelyHeads)
		}
	})
}

func TestStarvedNodesSendHeadsOnlyWithProbes(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		var starvation sleep.Starvation
		c.change = func(_ *node, o *Options) { o.Starvation = &starvation }
		c.start(t, 3)
		<-time.After(time.Minute)
		starvation.Woke(time.Now().Add(-time.Second))
		before := c.counts().HeadsSent
		c.leader().write(t, kv.Put("a", nil))
		<-time.After(3 * time.Second)
		if sent := c.counts().HeadsSent - before; sent >= livelyHeads {
			t.Errorf("%d heads were sent after a write", sent)
		}
		c.wantSame(t, time.Second)
	})
}

// A change that is never pushed is found by the briefs in probes.
func TestProbesFindAChangeWhileHeadsRest(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		planes := withPlanes(c)
		c.start(t, 3)
		<-time.After(time.Minute)
		for i := range uint32(5) {
			if _, _, err := planes[c.nodes[1]].Apply([][]byte{toyChange("other", i+1)}); err != nil {
				t.Fatal(err)
			}
			c.wantSamePlanes(t, planes, 2500*time.Millisecond)
			<-time.After(11 * time.Second)
		}
	})
}

// During a burst no digest starts a pull, and no gap shows that the latest change of an owner is missing.
func TestANewLinkRepeatsAChangeThatWasLostDuringABurst(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		planes, urgent := withBatches(t, c, 2)
		busy := c.nodes[0]
		for i := range 200 {
			<-time.After(20 * time.Millisecond)
			planes[busy].count(1)
			if i == 50 {
				urgent.peer.linked(busy.peer.self()).connected().Close()
				synctest.Wait()
				planes[urgent].count(1)
			}
		}
		if got := planes[busy].state()[string(urgent.id())]; got != 1 {
			t.Error("the change is missing three seconds after the link broke")
		}
	})
}
