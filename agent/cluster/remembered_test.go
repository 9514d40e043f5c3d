package cluster

import (
	"errors"
	"slices"
	"testing"
	"time"

	"grapevine/agent/membership"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
	"grapevine/kv/ephemeral"
)

// miss makes the node remember members from before its start.
func (n *testNode) miss(owners ...kv.OwnerID) {
	for _, owner := range owners {
		n.owners.recent[owner] = recentMember{lost: time.Now()}
		n.owners.states[owner] = ownerState{state: ephemeral.Orphaned}
	}
}

func TestRememberedMemberIsListedUntilItIsRemoved(t *testing.T) {
	simulate(t, "voter edge", func(t *testing.T, s *simulation) {
		a, b := s.a, s.b
		ctx := t.Context()
		a.miss("x")
		b.miss("x", "y")
		a.owners.started = time.Now()
		pass(10*time.Second - 1)
		expect(t, a.remembered(), []membership.Member{{Node: "x", ID: "x", Status: "unknown", Role: "edge", Applied: "0.0"}})
		pass(1)
		expect(t, a.n.Members()[2:], []membership.Member{{Node: "x", ID: "x", Status: "dead", Role: "edge", Applied: "0.0"}})
		expect(t, []bool{b.n.Link().Removed(ctx, "x"), new(Node).Link().Removed(ctx, "x")}, []bool{false, false})
		expect(t, a.forgetEverywhere(ctx, "x"), nil)
		expect(t, []bool{a.n.Link().Removed(ctx, "x"), len(a.remembered()) == 0}, []bool{true, true})
		expect(t, b.owners.unsettled(), []kv.OwnerID{"y"})
		_, stored := b.store.Local(localRecent + "y")
		expect(t, stored, true)

		a.miss("y")
		b.respond(callForget, errors.New("broken"))
		expect(t, a.forgetEverywhere(ctx, "y"), []string{"b"})
		expect(t, b.n.Link().Removed(ctx, "y"), true) // it asks the voter
		expect(t, b.owners.unsettled(), nil)
		expect(t, a.forgetEverywhere(ctx, b.node), nil)
		expect(t, a.n.Link().Removed(ctx, b.node), false) // it is alive
	})
}

func TestDeathsAreSettledByAMajorityOrLearnedFromAWitness(t *testing.T) {
	simulate(t, "voter edge readonly", func(t *testing.T, s *simulation) {
		a, b := s.a, s.b
		ctx := t.Context()
		expect(t, b.owners.probeMembers(ctx), probeResult{majority: true, reached: 3, members: 3, witness: a.node})
		expect(t, slices.Contains([]string{a.node, b.node}, s.c.owners.probeMembers(ctx).witness), true)
		b.owners.learnSettled(ctx, a.node)
		expect(t, a.calls(callSettled), 0)

		a.miss("v", "w")
		a.owners.checkIsolation(ctx)
		expect(t, a.owners.unsettled(), nil)
		expect(t, b.calls(callSettled), 0)
		a.miss("x", "y")
		b.miss("v", "w", "x", "y", "gone")
		b.owners.checkIsolation(ctx) // without v, w and gone, three of five are alive
		expect(t, b.owners.unsettled(), nil)
		expect(t, len(b.owners.recent), 2+4)

		for living, want := range map[int]bool{1: true, 2: false, 3: false} {
			expect(t, a.outnumbered(living), want)
		}
		b.miss("z")
		a.stop()
		b.owners.settled[kv.OwnerID(a.node)] = time.Now()
		expect(t, []bool{b.outnumbered(1), b.outnumbered(2)}, []bool{true, false}) // the half without a quorum
		expect(t, b.owners.responds(ctx, a.node), false)
		testutil.ErrorContains(t, errorOf(b.n.DialRelay(ctx, "z")), "node z is unknown")
	})
}

func TestVoterThatHasJustDiedDoesNotBreakATie(t *testing.T) {
	simulate(t, "voter voter voter", func(t *testing.T, s *simulation) {
		a := s.a
		s.c.stop()
		pass(time.Minute)
		a.owners.settled[kv.OwnerID(s.c.node)] = time.Now()

		s.b.gossip.Close() // raft still hears from it
		s.await("its death", func() bool { return len(a.others()) == 0 })
		a.miss(kv.OwnerID(s.b.node))
		expect(t, a.outnumbered(1), true)
	})
}
