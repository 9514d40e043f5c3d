package gossip

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/hashicorp/memberlist"

	"grapevine/kv"
)

func (n *node) sees(other *node) Status {
	for _, m := range n.peer.Members() {
		if m.ID == other.id() {
			return m.Status
		}
	}
	return -1
}

func (n *node) wantSees(t tb, other *node, want Status, within time.Duration) time.Duration {
	t.Helper()
	return eventually(t, within, fmt.Sprintf("%s sees %s %s", n.id(), other.id(), want), func() bool { return n.sees(other) == want })
}

func TestMembersAreDescribed(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.start(t, 2)
		want := []Member{
			{ID: "onenode00", Name: "name-00", Address: "10.0.0.1:7946", Peer: "10.0.0.1:7946", Status: Alive, Role: Voter, Version: "1.0", Region: "north"},
			{ID: "onenode01", Name: "name-01", Address: "10.0.0.2:7946", Peer: "10.0.0.2:7946", Status: Alive, Role: Edge, Version: "1.0", Region: "north"},
		}
		for _, n := range c.nodes {
			if diff := cmp.Diff(want, n.peer.Members(), cmpopts.IgnoreUnexported(Member{})); diff != "" {
				t.Error(diff)
			}
		}
		changed := c.leader().peer.Changed()
		if err := c.nodes[1].peer.SetMeta(Meta{Name: "promoted", Role: Learner, Version: "1.1", Peer: "192.0.2.9:1"}); err != nil {
			t.Fatal(err)
		}
		<-changed
		want[1].Name, want[1].Role, want[1].Version, want[1].Region, want[1].Peer = "promoted", Learner, "1.1", "", "192.0.2.9:1"
		for _, n := range c.nodes {
			if diff := cmp.Diff(want, n.peer.Members(), cmpopts.IgnoreUnexported(Member{})); diff != "" {
				t.Error(diff)
			}
		}
		if err := c.nodes[1].peer.SetMeta(Meta{Name: "no role"}); err == nil {
			t.Error("a Meta without a role was accepted")
		}
	})
}

func TestDeadNodeReturns(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.start(t, 5)
		victim := c.nodes[4]
		c.net.Host(victim.ip).PowerOff()
		suspected := false
		took := eventually(t, time.Minute, "every node sees it as dead", func() bool {
			dead := 0
			for _, n := range c.nodes[:4] {
				suspected = suspected || n.sees(victim) == Suspect
				if n.sees(victim) == Dead {
					dead++
				}
			}
			return dead == 4
		})
		t.Logf("dead after %v", took)
		if !suspected {
			t.Error("the node was never suspected")
		}
		victim.stop()
		<-time.After(10 * time.Second)
		victim.start(t)
		victim.join(t, c.leader())
		c.wantMembers(t, 5, 10*time.Second)
	})
}

// A process that is paused briefly is only suspected, and not considered dead.
func TestSuspectNodeRecovers(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.start(t, 3)
		victim := c.nodes[2]
		c.net.Partition([]string{victim.ip}, []string{c.nodes[0].ip, c.nodes[1].ip})
		eventually(t, 10*time.Second, "the paused node is suspected", func() bool { return c.leader().sees(victim) == Suspect })
		c.net.Heal()
		c.leader().wantSees(t, victim, Alive, 10*time.Second)
		c.wantMembers(t, 3, time.Minute)
	})
}

// A node returns at another address with the same store.
func TestPitfall18NodeReturnsAtAnotherAddress(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.start(t, 3)
		c.leader().write(t, kv.Put("a", nil))
		c.wantSame(t, 10*time.Second)
		moved := c.nodes[2]
		moved.stop()
		moved.ip = "10.0.9.9"
		c.leader().write(t, kv.Put("b", nil))
		moved.start(t) // it remembers the other nodes, so it needs no seed
		took := eventually(t, 10*time.Second, "the node is known at its new address", func() bool {
			for _, n := range c.nodes {
				if m := n.peer.members.find(moved.id()); m.Address != moved.address() || !m.alive() || len(n.peer.Members()) != 3 {
					return false
				}
			}
			return true
		})
		t.Logf("after %v", took)
		c.wantSame(t, 5*time.Second)
		// The node at the old address is declared dead, which does not affect the new one.
		never(t, time.Minute, "the node is considered dead", func() bool { return !c.leader().peer.members.find(moved.id()).alive() })
	})
}

func TestLeave(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.start(t, 5)
		goes := c.nodes[4]
		if err := goes.peer.Leave(5 * time.Second); err != nil {
			t.Fatal(err)
		}
		goes.stop()
		for _, n := range c.nodes[:4] {
			n.wantSees(t, goes, Left, 5*time.Second)
		}
		if known, _ := c.nodes[1].store.Local(KnownName); strings.Contains(string(known), goes.ip) {
			eventually(t, 5*time.Second, "the node that left is forgotten", func() bool {
				known, _ := c.nodes[1].store.Local(KnownName)
				return !strings.Contains(string(known), goes.ip)
			})
		}
		goes.start(t)
		goes.join(t, c.leader())
		c.wantMembers(t, 5, 10*time.Second)
		c.leader().wantSees(t, goes, Alive, time.Second)
	})
}

func TestGoneMembersAreForgotten(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.start(t, 1)
		m := c.leader().peer.members
		node := func(id NodeID) *memberlist.Node {
			return &memberlist.Node{Name: fullName(id, "1"), Addr: net.IPv4(10, 9, 9, 9), Port: 1, Meta: encodeMeta(Meta{ID: id, Role: Edge})}
		}
		for _, id := range []NodeID{"dies", "leaves"} {
			m.NotifyJoin(node(id))
			m.NotifyLeave(node(id))
		}
		m.markLeaving("leaves-1")
		now := time.Now()
		for _, tt := range []struct {
			after time.Duration
			want  int
		}{{keepLeft - time.Minute, 3}, {keepLeft + time.Minute, 2}, {keepDead - time.Minute, 2}, {keepDead + time.Minute, 1}} {
			m.tidy(now.Add(tt.after))
			if got := len(m.all()); got != tt.want {
				t.Errorf("after %v: %d members, want %d", tt.after, got, tt.want)
			}
		}
		for i := range maxGone + 10 {
			id := NodeID(fmt.Sprint("gone", i))
			m.NotifyJoin(node(id))
			m.NotifyLeave(node(id))
		}
		m.tidy(now)
		if got := len(m.all()); got != maxGone+1 {
			t.Errorf("%d members are remembered, want %d", got, maxGone+1)
		}
	})
}

func TestForceLeave(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.start(t, 9)
		dead := c.nodes[8]
		if err := c.leader().peer.ForceLeave(dead.id()); !errors.Is(err, ErrMemberAlive) {
			t.Errorf("ForceLeave of a living node: got %v", err)
		}
		if err := c.leader().peer.ForceLeave("nobody"); !errors.Is(err, ErrUnknownMember) {
			t.Errorf("ForceLeave of an unknown node: got %v", err)
		}
		dead.stop()
		for _, n := range c.nodes[:8] {
			n.wantSees(t, dead, Dead, time.Minute)
		}
		c.net.SetLoss(0.2)
		if err := c.nodes[3].peer.ForceLeave(dead.id()); err != nil {
			t.Fatal(err)
		}
		for _, n := range c.nodes[:8] {
			n.wantSees(t, dead, Left, 2*time.Second)
		}
		c.net.SetLoss(0)
		// The node can still return.
		dead.start(t)
		c.wantMembers(t, 9, 30*time.Second)
	})
}

// An update of a node's Meta may be lost, because memberlist sends it only a few times. Nodes detect that by the
// heads, which include a checksum of all members' Meta.
func TestLostMemberUpdate(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.start(t, 5)
		<-time.After(10 * time.Second)
		c.net.SetLoss(1) // streams are not affected
		if err := c.nodes[2].peer.SetMeta(Meta{Name: "moved", Role: Voter}); err != nil {
			t.Fatal(err)
		}
		<-time.After(3 * time.Second)
		c.net.SetLoss(0)
		took := eventually(t, 30*time.Second, "all know", func() bool {
			return !slices.ContainsFunc(c.nodes, func(n *node) bool { return n.peer.members.find(c.nodes[2].id()).Role != Voter })
		})
		if took > 5*time.Second {
			t.Errorf("it took %v", took)
		}
	})
}

// A node with the gossip key can invent members, but their number is limited.
func TestMemberLimit(t *testing.T) {
	m := &members{log: slog.New(slog.DiscardHandler), entries: map[string]*entry{}, shunned: map[NodeID]bool{}}
	made := func(i int) *memberlist.Node {
		id := NodeID(fmt.Sprint("made", i))
		return &memberlist.Node{Name: fullName(id, "1"), Addr: []byte{10, 0, 0, 1}, Meta: encodeMeta(Meta{ID: id, Name: "x", Role: Edge})}
	}
	for i := range maxMembers {
		if err := m.NotifyAlive(made(i)); err != nil {
			t.Fatal(err)
		}
		m.NotifyJoin(made(i))
	}
	if err := m.NotifyAlive(made(maxMembers)); err == nil {
		t.Error("a member above the limit was accepted")
	}
	if err := m.NotifyAlive(made(7)); err != nil {
		t.Errorf("a known member: %v", err)
	}
	m.NotifyLeave(made(7))
	if err := m.NotifyAlive(made(maxMembers)); err != nil {
		t.Errorf("a new member in place of a gone one: %v", err)
	}
}

func TestNodeIsNotMistakenForItsEarlierBoot(t *testing.T) {
	m := &members{log: slog.New(slog.DiscardHandler), self: fullName("a", "new"), entries: map[string]*entry{}}
	for _, boot := range []string{"new", "old"} {
		m.NotifyJoin(&memberlist.Node{Name: fullName("a", boot), Addr: []byte{10, 0, 0, 1}, Meta: encodeMeta(Meta{ID: "a", Name: "a", Role: Edge, Version: boot})})
	}
	m.suspect(fullName("a", "old"))
	if got := m.find("a"); got.Status != Alive || got.Version != "new" {
		t.Errorf("got the status %s and the version %q, want alive and new", got.Status, got.Version)
	}
}
