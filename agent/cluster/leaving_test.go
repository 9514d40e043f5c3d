package cluster

import (
	"errors"
	"testing"
	"time"

	"grapevine/agent/api"
	"grapevine/internal/testing/testutil"
	"grapevine/kv/consensus"
	"grapevine/kv/gossip"
)

func TestForceLeave(t *testing.T) {
	simulate(t, "voter voter edge", func(t *testing.T, s *simulation) {
		a, ctx := s.a, t.Context()
		unseen := testID(9)
		must(t, a.n.Join(ctx, []string{s.c.address()}))
		testutil.ErrorContains(t, a.n.Join(within(t, time.Second), []string{"10.0.0.1:1"}), "no node of this cluster answered")
		testutil.ErrorContains(t, a.n.ForceLeave(ctx, "c", false), "would rejoin")
		testutil.ErrorContains(t, s.c.n.ForceLeave(ctx, unseen, true), "edge")
		for node, revoke := range map[string]bool{unseen: false, "no id!": true} {
			expect(t, errors.As(a.n.ForceLeave(ctx, node, revoke), new(*api.NotFoundError)), true)
		}
		must(t, a.change(ctx, consensus.Change{Kind: consensus.AddLearner, Server: unseen, Address: "10.0.0.9:7946"}))
		must(t, a.n.ForceLeave(ctx, unseen, false))
		s.b.stop()
		_, resolved := a.addressOfServer(s.b.node)
		expect(t, resolved, false)
		must(t, a.n.ForceLeave(ctx, "b", false))
		expect(t, []any{a.configuration(t), a.view(s.b).Status, isDenied(a.store, s.b.node)}, []any{"a:voter*", gossip.Left, false})

		must(t, a.n.ForceLeave(ctx, s.c.node, true))
		s.spread()
		testutil.Contains(t, s.c.n.Standing().Alarms[0], "this node was revoked")
		a.resume(a.dropDenied)
		expect(t, errorOf(ask(s.c, a, callSelf)) != nil, true)
		s.await("no contact with c", func() bool { return len(a.others()) == 0 })
		testutil.ErrorContains(t, a.n.Leave(ctx), "no other node of the cluster is alive")
	})
}

func TestServerAsksTheLeaderWhetherItWasRemoved(t *testing.T) {
	simulate(t, "voter voter edge", func(t *testing.T, s *simulation) {
		a, b := s.a, s.b
		ctx := t.Context()
		leader := a.lead.response()
		older, foreign := leader, leader
		older.Term--
		foreign.Epoch = "other"
		without := []api.Peer{{ID: a.node, Leader: true}}
		for _, tt := range []struct {
			leader  leaderResponse
			servers any
			removed bool
		}{
			{leader, without, true},
			{leader, []api.Peer{{ID: a.node, Leader: true}, {ID: b.node}}, false},
			{leader, []api.Peer{{ID: a.node}, {ID: "x", Leader: true}}, false},
			{leader, errors.New("broken"), false},
			{older, without, false},
			{foreign, without, false},
		} {
			a.respond(callLeader, tt.leader)
			a.respond(callPeers, tt.servers)
			expect(t, []any{tt.leader, tt.servers, b.isRemoved(ctx)}, []any{tt.leader, tt.servers, tt.removed})
		}
		expect(t, a.isRemoved(ctx), false)
		testutil.ErrorContains(t, b.getFromVoter(ctx, s.c.node, callLeader.Path(), &leader), "is not a voter")
		a.respond(callPeers, errors.New("broken"))
		testutil.ErrorContains(t, b.getFromVoter(ctx, a.node, callPeers.Path(), &leader), "409")
	})
}

func TestServerThatWasRemovedWhileAwayRejoins(t *testing.T) {
	simulate(t, "voter voter", func(t *testing.T, s *simulation) {
		a, b := s.a, s.b
		before := b.self().Server
		b.resume(b.noticeRemoval)
		s.network.Host(b.ip).BlockTCP(true)
		s.network.Partition([]string{a.ip}, []string{b.ip})
		must(t, a.askToRemove(t.Context(), b.node))
		pass(20 * time.Second)
		expect(t, []any{b.inRaft(), b.self().Server}, []any{true, before})
		s.network.Host(b.ip).BlockTCP(false)
		s.network.Heal()
		s.await("b outside of Raft", func() bool { return !b.inRaft() })
		expect(t, b.renaming.TryLock(), true)
	})
}
