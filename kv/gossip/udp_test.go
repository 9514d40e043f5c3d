package gossip

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/internal/base/sleep"
	"grapevine/kv"
)

// blockedAt returns the members that a node considers reachable only over TCP.
func blockedAt(n *node) (blocked []NodeID) {
	for _, m := range n.peer.Members() {
		if m.UDPBlocked {
			blocked = append(blocked, m.ID)
		}
	}
	return blocked
}

// If UDP is blocked, no node is declared dead, all changes arrive, and one line is logged. The test also detects
// if memberlist changes the text of its log line.
func TestUDPIsBlocked(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		log := recordLog(c)
		c.start(t, 3)
		c.leader().write(t, kv.Put("a", nil))
		c.wantSame(t, 10*time.Second)
		c.net.SetLoss(1)
		const blocked, open = "UDP is blocked", "UDP works again"
		took := eventually(t, time.Minute, "every node reports both others as blocked", func() bool {
			return !slices.ContainsFunc(c.nodes, func(n *node) bool { return len(blockedAt(n)) != 2 })
		})
		t.Logf("detected after %v", took)
		slowest := time.Duration(0)
		for i := range 10 {
			c.leader().write(t, kv.Put("a", []byte{byte(i)}))
			slowest = max(slowest, c.wantSame(t, 5*time.Second))
		}
		t.Logf("a change is on all nodes after at most %v", slowest)
		never(t, time.Minute, "a node is considered dead", func() bool {
			return c.nodes[0].living() < 3 || c.nodes[1].living() < 3 || c.nodes[2].living() < 3
		})
		if got, more := len(log.Lines(blocked)), len(log.Lines("UDP to a member")); got != 3 || more != 0 {
			t.Errorf("%d and %d lines say that UDP is blocked, want 3 and 0", got, more)
		}
		// A new node knows the others only over TCP.
		late := c.add(t)
		late.start(t)
		late.join(t, c.leader())
		t.Logf("a new node is up to date after %v", c.wantSame(t, 10*time.Second))
		c.net.SetLoss(0)
		eventually(t, time.Minute, "no node reports UDP as blocked", func() bool {
			return len(log.Lines(open)) >= 3 && !slices.ContainsFunc(c.nodes, func(n *node) bool { return len(blockedAt(n)) > 0 })
		})
	})
}

// If UDP is blocked for one node, it reports all others as blocked, and they report only that one.
func TestUDPBlockedForOneNode(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		log := recordLog(c)
		c.start(t, 4)
		behind := c.nodes[3]
		c.net.Host(behind.ip).SetLoss(1)
		eventually(t, 2*time.Minute, "it is known", func() bool {
			for _, n := range c.nodes[:3] {
				if !slices.Equal(blockedAt(n), []NodeID{behind.id()}) {
					return false
				}
			}
			return len(blockedAt(behind)) == 3
		})
		if got, whole := len(log.Lines("UDP to a member is blocked", string(behind.id()))), len(log.Lines("UDP is blocked")); got != 3 || whole != 1 {
			t.Errorf("%d lines report the member, and %d all others, want 3 and 1", got, whole)
		}
		c.net.Host(behind.ip).SetLoss(0)
		eventually(t, time.Minute, "UDP to the member works again", func() bool {
			return len(log.Lines("UDP to a member works again")) == 3 && !slices.ContainsFunc(c.nodes, func(n *node) bool { return len(blockedAt(n)) > 0 })
		})
		// A dead member does not count as blocked.
		c.net.Host(behind.ip).SetLoss(1)
		eventually(t, 2*time.Minute, "the member is reported as blocked again", func() bool { return len(blockedAt(c.nodes[0])) == 1 })
		c.net.Host(behind.ip).PowerOff()
		behind.stop()
		eventually(t, time.Minute, "a dead member is not reported as blocked", func() bool { return len(blockedAt(c.nodes[0])) == 0 })
	})
}

// Some packet loss does not count as blocked UDP. With a loss of 4 %, one probe in 80 gets neither a direct nor an indirect
// response, and one run in a hundred million has six of them in a row.
func TestPacketLossIsNotBlockedUDP(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		log := recordLog(c)
		c.start(t, 3)
		c.net.SetLoss(0.04)
		<-time.After(10 * time.Minute)
		if got := len(log.Lines("UDP")); got > 0 {
			t.Errorf("%d lines say that UDP is blocked", got)
		}
	})
}

func TestUDPIsBlockedAfterSixLostProbesInARow(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		log := recordLog(c)
		c.start(t, 2)
		synctest.Wait() // no real probe runs in between, because no time passes
		members, name := c.leader().peer.members, fullName(c.nodes[1].id(), "1")
		for _, lost := range []int{5, 5, 6} {
			members.packetReceived(name)
			for range lost {
				members.packetLost(name)
			}
			if lines, blocked := log.Lines("UDP"), blockedAt(c.leader()); len(lines) != lost-5 || len(blocked) != lost-5 {
				t.Errorf("after %d lost probes, %v are blocked, and the log has %q", lost, blocked, lines)
			}
		}
	})
}

// A starved node saves the probes over TCP only while UDP works.
func TestStarvedNodesWithoutUDPStayAlive(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		var starvation sleep.Starvation
		c.change = func(_ *node, o *Options) { o.Starvation = &starvation }
		c.net.SetLoss(1)
		c.start(t, 3)
		for range 120 {
			starvation.Woke(time.Now().Add(-time.Second))
			<-time.After(time.Second)
			c.wantMembers(t, 3, 0)
		}
	})
}
