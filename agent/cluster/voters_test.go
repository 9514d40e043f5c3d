package cluster

import (
	"errors"
	"testing"
	"time"

	"grapevine/agent/membership"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
	"grapevine/kv/consensus"
)

// configuration describes raft's configuration on a node, such as "a:voter* b:learner!". * is the leader, and ! is demoted.
func (n *testNode) configuration(t *testing.T) (text string) {
	t.Helper()
	peers, err := n.n.Peers(t.Context())
	must(t, err)
	for i, p := range peers {
		if i > 0 {
			text += " "
		}
		text += p.Node + ":" + p.Role
		if p.Leader {
			text += "*"
		}
		if p.Demoted {
			text += "!"
		}
	}
	return text
}

func TestChangeThatWouldChangeNothingIsMade(t *testing.T) {
	for kind, want := range map[consensus.ChangeKind][]bool{ // for a voter, a learner and no server
		consensus.AddLearner: {true, true, false}, consensus.Promote: {true, false, false}, consensus.Demote: {false, true, false},
		consensus.Remove: {false, false, true}, consensus.Move: {false, false, false},
	} {
		for i, server := range []consensus.Server{{ID: "x", Voter: true}, {ID: "x"}, {ID: "y"}} {
			if isApplied(consensus.Change{Kind: kind, Server: "x"}, []consensus.Server{server}) != want[i] {
				t.Errorf("%s with %+v: want %t", kind, server, want[i])
			}
		}
	}
}

func TestPositionOfANode(t *testing.T) {
	for rev, want := range map[string]bool{"": true, "garbage": true, "1.9": true, "2.4": true, "2.5": false, "2.6": false} {
		expect(t, []any{rev, selfResponse{Rev: rev}.isBehind(kv.Rev{Epoch: 2, Rev: 5})}, []any{rev, want})
	}
	store := emptyStore(t)
	for self, want := range map[selfResponse]bool{
		{Epoch: "other"}: true, {Server: "x"}: true, {Server: "x", Epoch: epochOf(store)}: true, {Server: "x", Epoch: "other"}: false,
	} {
		expect(t, []any{self, self.inSameEpoch(store)}, []any{self, want})
	}
}

func TestChangesOfVotersThatAreRefused(t *testing.T) {
	simulate(t, "voter voter edge readonly", func(t *testing.T, s *simulation) {
		a, b := s.a, s.b
		ctx := t.Context()
		refused := func(err error, parts ...string) {
			t.Helper()
			testutil.ErrorContains(t, err, parts...)
			expect(t, errors.As(err, new(*membership.RefusedError)), true)
		}
		expect(t, b.self(), selfResponse{Server: b.raft.Peers()[1].ID, Epoch: epochOf(a.store), Rev: a.rev().String()})
		refused(errorOf(a.n.TransferLeadership(ctx, "b")), `"b" is not a voter`)
		refused(errorOf(a.n.TransferLeadership(ctx, "c")), `"c" is not a voter`)
		refused(errorOf(b.n.TransferLeadership(ctx, "")), "the leader is the only voter")
		refused(a.n.Promote(ctx, "c"), `"c" is permanently an edge`)
		refused(a.n.Demote(ctx, "c"), "has no vote")
		refused(errorOf(a.addLearner(ctx, s.d.node)), `"d" is a read-only edge`)
		refused(errorOf(a.addLearner(ctx, "x")), `"x" does not answer`)
		refused(errorOf(a.changeVoters(ctx, voterChange{verbPromote, "x"})), `"x" is not alive`)
		refused(errorOf(a.changeVoters(ctx, voterChange{Verb: "paint"})), `"paint" is not an operation`)
		refused(errorOf(s.c.peersHere()), "is an edge")
		refused(a.voterChangeError(consensus.ErrNotMember), "no other voter")
		testutil.ErrorContains(t, a.voterChangeError(&consensus.NotLeaderError{}), "this node is not the leader")
		testutil.ErrorContains(t, a.n.Promote(ctx, "nobody"), "nobody")
		testutil.ErrorContains(t, s.d.n.Promote(ctx, "b"), "read-only")
		s.c.respond(callSelf, selfResponse{Server: s.c.node, Epoch: "other"})
		refused(a.n.Promote(ctx, "c"), "still in another epoch")
		s.c.hangUp(callSelf)
		refused(a.n.Promote(ctx, "c"), `"c" does not answer`)
		expect(t, a.isEdge(ctx, s.c.node), false)
		expect(t, errors.As(errorOf(a.addLearner(ctx, s.c.node)), new(*membership.UnreachableError)), true)

		b.respond(callSelf, selfResponse{Server: b.node, Rev: "0.1"})
		expect(t, timed(func() { refused(a.n.Promote(ctx, "b"), "has not caught up", "revision 0.1") }), 5*time.Second)
		b.respond(callSelf, selfResponse{Server: b.node, Problem: "no disk"})
		refused(a.n.Promote(ctx, "b"), "no disk. It can't become a voter")
		refused(a.awaitCaughtUp(ctx, b.node, b.node), "no disk")
		refused(a.n.Demote(ctx, "a"), "no learner can replace it")
		b.restore(callSelf)
		refused(a.awaitCaughtUp(ctx, b.node, "unknown server"), "has not caught up")
		must(t, a.n.Demote(ctx, "b"))
		refused(a.n.Leave(ctx), "no learner can replace it")
		expect(t, s.c.configuration(t), "a:voter* b:learner!")
		a.hangUp(callPeers)
		expect(t, errors.As(errorOf(s.c.n.Peers(ctx)), new(*membership.UnreachableError)), true)
	})
}

func TestOnlyVoterMovesItsVoteToALearner(t *testing.T) {
	simulate(t, "voter voter", func(t *testing.T, s *simulation) {
		testutil.ErrorContains(t, s.a.n.Demote(within(t, time.Second), "a"), "no learner has replaced it yet")
		s.a.resume(s.a.reconcile)
		s.b.resume(s.b.reconcile)
		must(t, s.a.n.Demote(within(t, time.Minute), "a"))
		expect(t, s.b.configuration(t), "a:learner! b:voter*")
	})
}

func TestOperatorChangesTheVoters(t *testing.T) {
	simulate(t, "voter voter voter voter", func(t *testing.T, s *simulation) {
		a, b := s.a, s.b
		ctx := t.Context()
		step := func(err error, want string) {
			t.Helper()
			must(t, err)
			expect(t, a.configuration(t), want)
		}
		rev := a.rev()
		step(b.n.Promote(ctx, "c"), "a:voter* b:voter c:voter d:learner")
		expect(t, a.rev(), rev)
		step(errorOf(b.n.TransferLeadership(ctx, "a")), "a:voter* b:voter c:voter d:learner")
		testutil.ErrorContains(t, a.n.Demote(ctx, "a"), "run agent raft transfer-leadership first")
		b.respond(callSelf, selfResponse{Problem: "no disk"})
		testutil.ErrorContains(t, a.n.Promote(ctx, "b"), "It is already a voter")
		took := timed(func() {
			testutil.ErrorContains(t, a.n.Demote(ctx, "c"), `without the vote of node "c"`, "because b can't be reached")
		})
		expect(t, took, 2*time.Second)
		testutil.ErrorContains(t, a.askToRemove(ctx, s.c.node), `without the vote of node "c"`)
		must(t, a.quorumWithout(ctx, s.d.node))
		s.c.hangUp(callSelf)
		testutil.ErrorContains(t, a.quorumWithout(ctx, a.node), "this node is not the leader")
		s.c.restore(callSelf)
		time.AfterFunc(time.Second, func() { b.restore(callSelf) })
		must(t, a.awaitQuorumWithout(ctx, s.c.node))

		step(a.n.Demote(ctx, "c"), "a:voter* b:voter c:learner! d:learner")
		step(a.askToRemove(ctx, s.c.node), "a:voter* b:voter d:learner")
		expect(t, isDemoted(a.store, s.c.node), false)
		must(t, a.n.Demote(ctx, "c"))
		expect(t, isDemoted(a.store, s.c.node), true)
		must(t, a.askToRemove(ctx, s.c.node))
		expect(t, isDemoted(a.store, s.c.node), false)
		leader, err := a.n.TransferLeadership(ctx, "")
		must(t, err)
		expect(t, leader, "b")
		must(t, a.n.Demote(ctx, "d"))
		must(t, a.n.Promote(ctx, "d"))
		must(t, a.n.Promote(ctx, "c"))
		expect(t, b.configuration(t), "a:voter b:voter* c:voter d:voter")

		stops := 0
		b.n.o.Stop = func() { stops++ }
		must(t, b.n.Leave(ctx))
		pass(time.Second)
		left, _ := b.store.Local(localLeft)
		expect(t, []any{stops, string(left), len(a.raft.Peers())}, []any{1, a.n.Link().ID(), 3})
		b.stop()
		expect(t, a.n.Members()[1].Status, membership.StatusLeft)
	})
}

func TestFailedVoterLosesItsVoteBeforeAPromotion(t *testing.T) {
	simulate(t, "voter voter voter voter", func(t *testing.T, s *simulation) {
		a, ctx := s.a, t.Context()
		s.c.stop()
		pass(4 * time.Second)
		state := a.n.NodeState()
		expect(t, []int{state.Voters, state.Reachable, s.b.n.NodeState().Reachable}, []int{3, 2, 2})
		must(t, a.quorumWithout(ctx, s.c.node))
		expect(t, timed(func() { must(t, a.demoteFailed(ctx, s.c.node)) }), 0)
		testutil.ErrorContains(t, a.n.Demote(ctx, "b"), "because c can't be reached")
		must(t, a.n.Promote(ctx, "d"))
		expect(t, a.configuration(t), "a:voter* b:voter c:learner d:voter")
	})
}
