package cluster

import (
	"context"
	"errors"
	"testing"
	"time"

	"grapevine/internal/testing/testutil"
	"grapevine/kv"
	"grapevine/kv/ephemeral"
)

func TestNodeIsReadyWhenItServesTheStateOfItsCluster(t *testing.T) {
	simulate(t, "voter edge", func(t *testing.T, s *simulation) {
		a, b := s.a, s.b
		rev := s.write(kv.Put("cluster/x", []byte("1")))
		b.n.caughtUp.Store(false)
		expect(t, timed(func() { b.awaitCluster(t.Context()) }), 30*time.Second)
		expect(t, b.n.CaughtUp(), false)
		b.n.lacking.Store(true) // such a node waits without a limit
		must(t, b.store.SetLocal(localLacking, []byte("yes")))
		b.resume(func(ctx context.Context) { _ = b.awaitCluster(ctx) })
		pass(31 * time.Second)
		b.n.Served(rev, "same")
		pass(time.Second)
		expect(t, []bool{b.n.CaughtUp(), b.n.Lacking(), b.n.Joining()}, []bool{true, false, false})
		for _, name := range []string{localLacking, localNew} {
			_, marked := b.store.Local(name)
			expect(t, marked, false)
		}
		expect(t, []int{b.log.Count("data is restored"), b.log.Count("can't record")}, []int{1, 0})

		expect(t, a.hasOthersState(t.Context()), true)
		b.n.Served(rev.Next(), "same")
		pass(time.Second)
		expect(t, a.hasOthersState(t.Context()), false)
		b.n.Served(rev, "same")
		a.n.Served(rev.Next(), "same")
		pass(time.Second)
		expect(t, a.hasOthersState(t.Context()), false)
		a.n.lacking.Store(true)
		expect(t, a.hasOthersState(t.Context()), true)
		b.stop()
		expect(t, a.hasOthersState(t.Context()), false)
	})
}

func TestStartingNodeWaitsForAnnouncedInstances(t *testing.T) {
	simulate(t, "voter edge", func(t *testing.T, s *simulation) {
		a, b := s.a, s.b
		waits := func(want time.Duration, warnings int) {
			t.Helper()
			expect(t, timed(func() { b.awaitInstances(t.Context()) }), want)
			expect(t, b.log.Count("may not have arrived"), warnings)
		}
		marks, err := b.askInstances(t.Context())
		expect(t, []any{marks != nil, err}, []any{true, nil})
		mark := addOwner(t, b.store, "x", "gateway/instances/route/1", "{}")
		awaited := func(mark kv.OwnerMark) {
			a.respond(callOwner, ownerResponse{Instances: map[kv.OwnerID]kv.OwnerMark{"x": mark, kv.OwnerID(b.node): {Incarnation: 1 << 40}}})
		}
		awaited(mark)
		waits(15*time.Second, 1)
		b.store.SetOwner("x", ephemeral.Active)
		expect(t, instanceMarks(b.store), map[kv.OwnerID]kv.OwnerMark{"x": mark})
		waits(0, 1)
		mark.Seq++
		a.hangUp(callOwner)
		time.AfterFunc(time.Second, func() { awaited(mark) })
		waits(15*time.Second, 2)
		b.store.PurgeOwner("x")
		waits(0, 2)
		b.gateway.fail(errors.New("closed"))
		waits(0, 3)
		a.stop()
		testutil.ErrorContains(t, errorOf(b.askInstances(t.Context())), "no other node is known")
	})
}

func TestSecondProcessWithTheSameIDIsFenced(t *testing.T) {
	simulate(t, "voter edge", func(t *testing.T, s *simulation) {
		a, b := s.a, s.b
		mine := s.b.own.Mark()
		highest, living := b.announcer.askOthers(t.Context())
		expect(t, []any{highest, living}, []any{mine.Incarnation, []string{b.address()}})
		expect(t, timed(func() { b.announcer.awaitContact(t.Context()) }), 0)
		later := kv.OwnerMark{Incarnation: mine.Incarnation + 1}
		for _, tt := range []struct {
			other  ownerResponse
			fenced bool
		}{
			{ownerResponse{Node: b.node, Boot: "!", Mark: later}, true},
			{ownerResponse{Node: b.node, Boot: "~", Mark: mine}, true},
			{ownerResponse{Node: b.node, Boot: "!", Mark: mine}, false},
			{ownerResponse{Node: b.node, Boot: "~"}, false},
			{ownerResponse{Node: b.node, Boot: b.boot, Mark: later}, false},
			{ownerResponse{Node: a.node, Boot: "~", Mark: later}, false},
		} {
			a.respond(callOwner, tt.other)
			expect(t, b.announcer.fence(t.Context(), a.address(), b.address()) != nil, tt.fenced)
		}
		a.respond(callOwner, ownerResponse{Node: b.node, Mark: later, Living: []string{a.address()}})
		testutil.ErrorContains(t, b.announcer.run(within(t, time.Second)), "is running at 10.0.0.1:7946")

		b.announcer.begin(within(t, 3*time.Second), 1<<63)
		expect(t, b.log.Count("can't announce ephemeral keys"), 1)
		b.announcer.retire(false)
		expect(t, b.owners.stopped(), map[kv.OwnerID]bool{kv.OwnerID(b.node): true})
		b.announcer.retire(true)
		expect(t, b.store.OwnedBy(kv.OwnerID(b.node)), nil)
	})
}

func TestRecentMembersThatOthersHaveDroppedAreForgotten(t *testing.T) {
	simulate(t, "voter edge", func(t *testing.T, s *simulation) {
		a, b := s.a.owners, s.b.owners
		a.recent["recent"] = recentMember{}
		a.states["shown"] = ownerState{state: ephemeral.Orphaned}
		a.states["hidden"] = ownerState{state: ephemeral.Hidden}
		b.recent = map[kv.OwnerID]recentMember{"recent": {}, "shown": {}, "hidden": {}, "unknown": {}, "met": {seenAlive: true}}
		b.forgetGone(t.Context(), s.a.node)
		expect(t, b.recent, map[kv.OwnerID]recentMember{"recent": {}, "shown": {}, "met": {seenAlive: true}})
		s.a.respond(callGone, []string{"met"})
		b.forgetGone(t.Context(), s.a.node)
		expect(t, len(b.recent), 3)

		b.recent[kv.OwnerID(s.a.node)] = recentMember{seenAlive: true}
		missing, unmet := b.missing()
		expect(t, []int{len(missing), len(unmet)}, []int{3, 2})
		absent, cutOff := s.b.n.AbsentGateways()
		expect(t, cutOff, true)
		expect(t, nodeNames(absent), []string{"met", "recent", "shown"})
		_, cutOff = s.a.n.AbsentGateways() // two nodes live, and one is missing
		expect(t, cutOff, false)
		for _, frozen := range []bool{false, true, true, false} {
			b.freeze(frozen)
			expect(t, b.counts.Frozen, frozen)
		}
		expect(t, []int{int(b.counts.Freezes), s.b.log.Count("may be cut off"), s.b.log.Count("expire again")}, []int{1, 1, 1})
	})
}
