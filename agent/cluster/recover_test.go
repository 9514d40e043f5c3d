package cluster

import (
	"errors"
	"strings"
	"testing"
	"time"

	"grapevine/agent/membership"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

func TestOtherNodesDecideWhetherARecoveryMayRun(t *testing.T) {
	own := headResponse{Epoch: 2, Rev: 5, ID: "e", Hash: "h"}
	for _, tt := range []struct {
		other   membership.RecoveryNode
		refusal string
		fetches bool
	}{
		{other: membership.RecoveryNode{Rev: "2.5", EpochID: "e", Hash: "h", MayVote: true}},
		{other: membership.RecoveryNode{Rev: "2.4", EpochID: "e", MayVote: true}},
		{other: membership.RecoveryNode{Rev: "1.9", EpochID: "old", MayVote: true}},
		{other: membership.RecoveryNode{Rev: "3.9", Problem: "silent"}},
		{other: membership.RecoveryNode{Rev: "2.0", Leader: "l"}},
		{other: membership.RecoveryNode{Rev: "2.6", EpochID: "e"}, fetches: true},
		{other: membership.RecoveryNode{Rev: "2.6", EpochID: "e", MayVote: true}, refusal: "may vote and is at revision 2.6"},
		{other: membership.RecoveryNode{Rev: "2.4", EpochID: "e", Leader: "l"}, refusal: `follows leader "l"`},
		{other: membership.RecoveryNode{Rev: "3.5"}, refusal: "in epoch 3 already"},
		{other: membership.RecoveryNode{Rev: "2.4", EpochID: "rival"}, refusal: "different history"},
		{other: membership.RecoveryNode{Rev: "2.5", EpochID: "e", Hash: "other"}, refusal: "different history"},
	} {
		tt.other.Node = "x"
		plan := membership.Recovery{Rev: "2.5", Nodes: []membership.RecoveryNode{tt.other}}
		err := new(member).validateRecovery(own, &plan)
		want := []any{tt.other, nil, "", "2.5"}
		if tt.fetches {
			want = []any{tt.other, nil, "x", tt.other.Rev}
		}
		if tt.refusal != "" {
			testutil.ErrorContains(t, err, tt.refusal)
			continue
		}
		expect(t, []any{tt.other, err, plan.From, plan.Rev}, want)
	}
}

func TestLearnerRecoversItsCluster(t *testing.T) {
	simulate(t, "voter voter edge", func(t *testing.T, s *simulation) {
		b, c := s.b, s.c
		ctx := t.Context()
		testutil.ErrorContains(t, errorOf(c.n.RecoveryPlan(ctx)), "permanently an edge")
		testutil.ErrorContains(t, errorOf(b.n.Recover(ctx)), `"a" is the leader`)
		s.a.stop()
		s.await("no leader", func() bool { return !b.lead.hasLeader() && b.n.NodeState().Reachable == 0 })
		testutil.ErrorContains(t, errorOf(b.n.RecoveryPlan(ctx)), `"c" follows leader "a"`)
		testutil.ErrorContains(t, b.awaitOwnLead(within(t, time.Second)), "deadline")
		c.lead.ask(ctx)
		expect(t, errors.As(errorOf(c.n.Peers(ctx)), new(*membership.NoQuorumError)), true)
		c.hangUp(callHead)
		expect(t, b.askHeads(ctx)[0].Problem != "", true)

		head, server := c.head(), b.self().Server
		ahead := head
		ahead.Rev++
		c.respond(callHead, ahead)
		testutil.ErrorContains(t, errorOf(b.n.Recover(within(t, time.Second))), `"c" has revision `+ahead.rev().String(), "nothing was changed")
		c.restore(callHead)
		b.serverIDMu.Lock()
		testutil.ErrorContains(t, errorOf(b.n.Recover(ctx)), "already in progress")
		b.serverIDMu.Unlock()
		pass(4 * time.Second)

		plan, err := b.n.Recover(ctx)
		must(t, err)
		rev := head.rev().String()
		expect(t, plan, membership.Recovery{
			Node: "b", Epoch: head.Epoch + 1, Rev: rev, Voters: []string{"a"}, Unreachable: []string{"a"},
			Nodes: []membership.RecoveryNode{{Node: "c", Rev: rev, EpochID: head.ID, Hash: head.Hash}},
		})
		_, founding := b.store.Local(localFounding)
		expect(t, []bool{b.n.Leads(), founding, b.self().Server == server, b.store.View().Head().EpochID == [16]byte{}}, []bool{true, false, false, false})
		expect(t, []any{b.rev().Epoch, b.raft.Peers()[0].ID}, []any{plan.Epoch, b.self().Server})
		must(t, errorOf(b.n.Propose(ctx, kv.Txn{Then: []kv.Op{kv.Put("k", []byte("1"))}})))
	})
}

// fork moves a node to the next epoch, and returns when the leader has an alarm about it.
func (n *testNode) fork() {
	must(n.s.t, n.store.NewEpoch([16]byte{1}, n.s.a.id.Authority().Sign))
	n.gossip.Refresh()
	n.s.await("an alarm", func() bool { return len(n.s.a.contradictions()) > 0 })
}

func TestOnlyVoterFollowsARecoveryOnlySoonAfterItsStart(t *testing.T) {
	simulate(t, "voter edge", func(t *testing.T, s *simulation) {
		a := s.a
		a.resume(a.giveWay)
		pass(time.Minute)
		s.b.fork()
		pass(15 * time.Second)
		expect(t, a.n.Leads(), true)
		a.pause()
		a.startTasks()
		pass(5 * time.Second)
		expect(t, a.n.Leads(), true)
		s.await("a outside of Raft", func() bool { return !a.inRaft() })
		pass(10 * time.Second)
		expect(t, []any{a.log.Count("recovered without this node"), a.serverIDMu.TryLock()}, []any{1, true})
	})
}

func TestServerThatCouldNotRejoinTriesAgain(t *testing.T) {
	simulate(t, "voter", func(t *testing.T, s *simulation) {
		a := s.a
		testutil.ErrorContains(t, a.raft.GiveWay(a.node+".1", func() error { return errors.New("no space") }), "no space")
		testutil.Contains(t, a.self().Problem, "no space")
		testutil.Contains(t, strings.Join(a.n.NodeState().Alarms, "\n"), "does not take part in Raft")
		a.serverIDMu.Lock()
		a.resume(a.giveWay)
		pass(time.Second)
		expect(t, a.log.Count("rejoins Raft"), 0)
		a.serverIDMu.Unlock()
		pass(2 * time.Second)
		expect(t, []any{a.self().Problem, a.log.Count("rejoins Raft"), a.serverIDMu.TryLock()}, []any{"", 1, true})
	})
}

func TestRejoiningNodeGetsAnEmptyLogAndAnotherServerID(t *testing.T) {
	simulate(t, "voter", func(t *testing.T, s *simulation) {
		a := s.a
		seen := map[string]bool{a.self().Server: true}
		for range 2 {
			a.rejoin(nil)
			seen[a.self().Server] = true
		}
		expect(t, []any{len(seen), a.inRaft(), a.log.Count("rejoins Raft")}, []any{3, false, 2})
	})
}
