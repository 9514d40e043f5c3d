package cluster

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"grapevine/agent/membership"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
	"grapevine/kv/consensus"
	"grapevine/kv/gossip"
)

// serveState makes the node send a snapshot in place of its store.
func (n *testNode) serveState(snapshot *kv.Snapshot) {
	n.fakes.Store(pathState, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = snapshot.WriteTo(w) }))
}

func TestImportOmitsTheKeysOfTheCluster(t *testing.T) {
	empty, one := emptyStore(t).View(), []byte("1")
	two := []byte("2")
	ours := applied(t, empty, kv.Put("same", one), kv.Put("changed", one), kv.Put("ours", one), kv.Put(deniedPrefix+"x", one))
	theirs := applied(t, empty, kv.Put("same", one), kv.Put("changed", two), kv.Put("theirs", nil), kv.Put(deniedPrefix+"y", one))
	var got []string
	for _, op := range importOps(ours, theirs) {
		got = append(got, string(op.Key)+"="+string(op.Value))
	}
	expect(t, got, []string{"changed=2", "theirs=", "ours="})
}

func TestKeysOfAContradictingLearnerAreKept(t *testing.T) {
	simulate(t, "voter voter", func(t *testing.T, s *simulation) {
		a, b := s.a, s.b
		ctx := t.Context()
		s.write(kv.Put("changed", []byte("1")), kv.Put("there", []byte("1")))
		theirs := a.store.Snapshot()
		s.write(kv.Put("changed", []byte("2")), kv.Delete("there"), kv.Put("here", []byte("1")))
		b.serveState(theirs)
		difference, err := a.n.Difference(ctx, "b")
		must(t, err)
		expect(t, difference, membership.Difference{Node: "b", Ours: a.rev().String(), Theirs: theirs.Head().Rev.String(), Voter: true, Keys: []membership.KeyDifference{
			{Key: "changed", Is: membership.Different}, {Key: "there", Is: membership.OnlyThere}, {Key: "here", Is: membership.OnlyHere},
		}})
		testutil.ErrorContains(t, errorOf(a.n.Difference(ctx, "a")), "is this node")
		testutil.ErrorContains(t, errorOf(a.n.Settle(ctx, "b", membership.KeepNode)), "no alarm")
		testutil.ErrorContains(t, errorOf(a.yield(ctx, yieldOrder{})), "this node leads")

		b.fork()
		a.n.o.Check = func(_, _ kv.View) error { return errors.New("invalid keys") }
		testutil.ErrorContains(t, errorOf(a.n.Settle(ctx, "b", membership.KeepNode)), "invalid keys")
		must(t, a.checkImport(nil))
		expect(t, a.configuration(t), "a:voter* b:learner")
		expect(t, timed(func() {
			testutil.ErrorContains(t, errorOf(a.importKeys(ctx, "b", "", []kv.Op{kv.Delete("here")})), "not written yet", "invalid keys")
		}), 0)
		a.n.o.Check = nil
		b.n.o.Stop = func() { _, _ = b.log.Write([]byte("Stop called")) }
		began := time.Now()
		settled, err := a.n.Settle(ctx, "b", membership.KeepNode)
		must(t, err)
		expect(t, settled, membership.Settled{Node: "b", Keep: membership.KeepNode, Keys: 3, Restart: true, Rev: a.rev().String()})
		expect(t, time.Since(began).Round(time.Second), 3*time.Second) // it has waited for b to stop
		expect(t, importOps(a.store.View(), theirs.View()), nil)
		marked, _ := b.n.adoption()
		expect(t, []any{a.configuration(t), marked.seeds[0], b.log.Count("Stop called")}, []any{"a:voter*", a.address(), 1})
		b.stop()
		expect(t, timed(func() { a.awaitStop(ctx, b.node) }), 50*time.Millisecond)
		testutil.ErrorContains(t, errorOf(a.n.Difference(ctx, "b")), "must be alive")
		must(t, forceLeave(ctx, a.n, "b", false))
		expect(t, a.contradictions(), nil)
	})
}

func TestContradictingEdgeTakesTheStateOfTheCluster(t *testing.T) {
	simulate(t, "voter edge", func(t *testing.T, s *simulation) {
		a, b := s.a, s.b
		ctx := t.Context()
		b.fork()
		alarms, err := a.n.Conflicts()
		must(t, err)
		got := alarms[0]
		expect(t, []any{got.Node, got.Role, got.Ours, got.Theirs, got.StopsWrites}, []any{"b", "edge", a.rev().String(), b.rev().String(), false})
		testutil.Contains(t, a.n.NodeState().Alarms[0], "higher epoch elsewhere: node b", "; agent alarms list")
		must(t, a.checkNoContradiction())
		for alarm, want := range map[gossip.Alarm]bool{
			{Node: gossip.NodeID(a.node), Role: gossip.Voter}: true, {Node: gossip.NodeID(b.node), Role: gossip.Voter}: true,
			{Node: "dead", Role: gossip.Voter}: false, {Node: gossip.NodeID(a.node), Role: gossip.Voter, Kind: gossip.Forged}: false,
		} {
			expect(t, []any{alarm, a.stopsWrites(alarm)}, []any{alarm, want})
		}
		testutil.ErrorContains(t, errorOf(a.n.Settle(ctx, "b", membership.KeepNode)), "only accepted from voters")
		testutil.ErrorContains(t, errorOf(b.n.Settle(ctx, "a", membership.KeepCluster)), "edge")
		b.hangUp(callYield)
		testutil.ErrorContains(t, errorOf(a.n.Settle(ctx, "b", membership.KeepCluster)), "did not take over")
		b.restore(callYield)
		settled, err := a.n.Settle(ctx, "b", membership.KeepCluster)
		must(t, err)
		expect(t, []any{settled, b.rev()}, []any{membership.Settled{Node: "b", Keep: membership.KeepCluster}, a.rev()})

		other := emptyStore(t)
		b.serveState(other.Snapshot())
		must(t, errorOf(a.n.Difference(ctx, "b")))
		mergeInto(t, other, kv.Put("unsigned", nil))
		b.serveState(other.Snapshot())
		testutil.ErrorContains(t, errorOf(a.n.Difference(ctx, "b")), "can't be used", "sign")
		b.fakes.Store(pathState, b.stateHandler(nil))
		testutil.ErrorContains(t, errorOf(a.n.Difference(ctx, "b")), "503", "too many nodes")
		give := a.stateHandler(make(chan struct{}, 1))
		for range 2 {
			response := httptest.NewRecorder()
			give(response, nil)
			expect(t, response.Header().Get("Content-Type"), "application/octet-stream")
		}
	})
}

func TestForgedChangeCantBeSettled(t *testing.T) {
	simulate(t, "voter edge", func(t *testing.T, s *simulation) {
		mergeInto(t, s.b.store, kv.Put("unsigned", nil))
		s.b.gossip.Refresh()
		s.await("an alarm", func() bool { return len(s.a.contradictions()) > 0 })
		testutil.ErrorContains(t, errorOf(s.a.n.Settle(t.Context(), "b", membership.KeepCluster)), "no alarm about node")
		expect(t, s.a.isLeftBehind(), false)
	})
}

func TestContradictingVoterStopsWrites(t *testing.T) {
	simulate(t, "voter voter voter", func(t *testing.T, s *simulation) {
		a, ctx := s.a, t.Context()
		s.c.fork()
		ops := []kv.Op{kv.Put("k", []byte("1"))}
		testutil.ErrorContains(t, errorOf(a.n.Propose(ctx, kv.Txn{Then: ops})), "node c is in epoch", "recovered without these voters")
		testutil.Contains(t, a.n.NodeState().Alarms[0], "node c is at revision 2.", "Stop all of them but one")
		took := timed(func() {
			testutil.ErrorContains(t, errorOf(a.importKeys(within(t, time.Second), "c", "", ops)), "not written yet")
		})
		expect(t, took, time.Second)
		alarms, _ := a.n.Conflicts()
		expect(t, alarms[0].StopsWrites, true)
		a.resume(a.giveWay)
		pass(15 * time.Second)
		expect(t, a.n.Leads(), true)

		all := func() []consensus.Member { return []consensus.Member{{Node: a.node}, {Node: s.c.node}} }
		expect(t, a.withoutDiverged(all()), all())
		must(t, a.askToRemove(ctx, s.c.node))
		expect(t, a.withoutDiverged(all()), all()[:1])
	})
}
