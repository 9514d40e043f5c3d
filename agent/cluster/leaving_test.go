package cluster

import (
	"context"
	"errors"
	"net/http"
	"testing"
	"time"

	"grapevine/agent/membership"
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
		testutil.ErrorContains(t, forceLeave(ctx, a.n, "c", false), "would rejoin")
		testutil.ErrorContains(t, forceLeave(ctx, s.c.n, unseen, true), "edge")
		for node, revoke := range map[string]bool{unseen: false, "no id!": true} {
			expect(t, errors.As(forceLeave(ctx, a.n, node, revoke), new(*membership.NotFoundError)), true)
		}
		must(t, a.change(ctx, consensus.Change{Kind: consensus.AddLearner, Server: unseen, Address: "10.0.0.9:7946"}))
		must(t, forceLeave(ctx, a.n, unseen, false))
		s.b.stop()
		_, resolved := a.addressOfServer(s.b.node)
		expect(t, resolved, false)
		must(t, forceLeave(ctx, a.n, "b", false))
		expect(t, []any{a.configuration(t), a.view(s.b).Status, isDenied(a.store, s.b.node)}, []any{"a:voter*", gossip.Left, false})

		must(t, forceLeave(ctx, a.n, unseen, true))
		expect(t, isDenied(a.store, unseen), true)
		must(t, forceLeave(ctx, a.n, s.c.node, true))
		s.spread()
		testutil.Contains(t, s.c.n.NodeState().Alarms[0], "this node was revoked")
		a.startTasks()
		pass(0)
		expect(t, errorOf(ask(s.c, a, callSelf)) != nil, true)
		s.await("no contact with c", func() bool { return len(a.others()) == 0 })
		testutil.ErrorContains(t, a.n.Leave(ctx), "no other node of the cluster is alive")
	})
}

func TestServerThatWasRemovedWhileAwayRejoins(t *testing.T) {
	simulate(t, "voter voter edge", func(t *testing.T, s *simulation) {
		a, b := s.a, s.b
		ctx := t.Context()
		leader := a.lead.response()
		older, foreign := leader, leader
		older.Term--
		foreign.Epoch = "other"
		without := []membership.Peer{{ID: a.node, Leader: true}}
		for _, tt := range []struct {
			leader  leaderResponse
			servers any
			removed bool
		}{
			{leader, without, true},
			{leader, []membership.Peer{{ID: a.node, Leader: true}, {ID: b.node}}, false},
			{leader, []membership.Peer{{ID: a.node}, {ID: "x", Leader: true}}, false},
			{leader, errors.New("broken"), false},
			{older, without, false},
			{foreign, without, false},
		} {
			a.respond(callLeader, tt.leader)
			a.respond(callPeers, tt.servers)
			expect(t, []any{tt.leader, tt.servers, b.isRemoved(ctx)}, []any{tt.leader, tt.servers, tt.removed})
		}
		responses := make(chan leaderResponse, 2) // the leader changes its epoch between two calls
		responses <- leader
		responses <- foreign
		a.fake(callLeader, func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(encoded(<-responses)) })
		expect(t, b.isRemoved(ctx), false)
		expect(t, a.isRemoved(ctx), false)
		testutil.ErrorContains(t, b.getFromVoter(ctx, s.c.node, callLeader.Path(), &leader), "is not a voter")
		a.respond(callPeers, errors.New("broken"))
		testutil.ErrorContains(t, b.getFromVoter(ctx, a.node, callPeers.Path(), &leader), "409")

		a.respond(callLeader, leader)
		asked := a.calls(callPeers)
		b.startTasks()
		pass(6 * time.Second)
		expect(t, a.calls(callPeers), asked) // it hears from its leader
		_ = a.raft.Shutdown(canceled())      // it only has to fall silent
		s.await("a question", func() bool { return a.calls(callPeers) > asked })
		expect(t, b.inRaft(), true)
		a.respond(callPeers, without)
		pass(5 * time.Second)
		expect(t, []any{b.inRaft(), b.log.Count("the leader has removed this server"), b.serverIDMu.TryLock()}, []any{false, 1, true})
	})
}

// forceLeave removes a node, and ignores which members were not told.
func forceLeave(ctx context.Context, by *Node, node string, revoke bool) error {
	_, err := by.RemoveMember(ctx, node, revoke)
	return err
}
