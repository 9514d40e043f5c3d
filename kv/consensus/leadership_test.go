package consensus

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

func TestLeaderKnowsItsPeers(t *testing.T) {
	withRig(t, "lag and silence", func(t *testing.T, g *rig) {
		a, b, _ := g.three()
		g.net.Partition([]string{ipOf("a"), ipOf("b")}, []string{ipOf("c")})
		elapse(100 * time.Millisecond)
		end := a.LogEnd()
		for _, value := range []string{"1", "2"} {
			g.put(a, value)
			elapse(5 * time.Millisecond)
			same(t, "the follower's revision at once", b.LocalView().Rev(), a.LocalView().Rev())
		}
		a.transport.peers.heard("c")
		a.transport.peers.snapshotSent("c", errInjected)
		want := []Peer{
			{Node: "a", ID: "a", Address: "10.0.0.1:1", Role: RoleVoter, Reachable: true, Leader: true},
			{Node: "b", ID: "b", Address: "10.0.0.2:1", Role: RoleVoter, Reachable: true},
			{Node: "c", ID: "c", Address: "10.0.0.3:1", Role: RoleVoter, Reachable: true, Lag: 2, Unsent: "injected", UnsentSince: time.Now()},
		}
		elapse(3 * time.Second)
		same(t, "peers", a.Peers(), want)
		same(t, "lag on a follower", b.Peers()[2].Lag, 0)
		same(t, "has entries", []bool{a.HasEntries("c", end), a.HasEntries("c", end+1)}, []bool{true, false})
		for ended, lag := range map[uint64]uint64{0: 2, end - 1: 0, end + 1: 1, end + 9: 2} {
			lags, last := a.lags(ended)
			same(t, "lags and end", []uint64{lags["b"], lags["c"], last}, []uint64{0, lag, end + 2})
		}
		same(t, "successors", a.targets(""), want[1:])
		same(t, "named successor", a.targets("c"), want[2:])
		elapse(1)
		lags, _ := a.lags(0)
		_, known := lags["c"]
		same(t, "unreachable", []bool{a.Peers()[2].Reachable, a.HasEntries("c", end), known}, []bool{false, false, false})
		servers, _ := a.Configuration()
		same(t, "silences", a.silences(servers), map[string]time.Duration{"c": 1})
		wantIs(t, "transfer", a.TransferLeadership(t.Context(), "c"), ErrNotMember)
		replication, _ := b.Silence()
		same(t, "the follower is replicated to", replication < time.Second, true)
		for r, leads := range map[*Raft]bool{a: true, b: false} {
			_, _, got := r.committed()
			same(t, "leads", []bool{got, r.HasAll()}, []bool{leads, leads})
		}
	})
}

func TestTransferOfLeadership(t *testing.T) {
	withRig(t, "a lagging voter gets two election timeouts", func(t *testing.T, g *rig) {
		a, b, _ := g.three()
		same[error](t, "on a follower", b.TransferLeadership(t.Context(), ""), &NotLeaderError{Leader{"10.0.0.1:1", a.Term()}})
		g.net.Partition([]string{ipOf("a"), ipOf("c")}, []string{ipOf("b")})
		g.put(a, "1")
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		wantIs(t, "with a deadline", a.TransferLeadership(ctx, "b"), context.DeadlineExceeded)
		same(t, "first successor", a.targets("")[0].ID, "c")
		began := time.Now()
		time.AfterFunc(time.Second, func() { wantText(t, errOf(a.dryRunHere(t.Context(), 0, txnOf("", "2"))), "does not lead") })
		wantText(t, a.TransferLeadership(t.Context(), "b"), "has not caught up in time")
		must(t, errOf(a.dryRunHere(t.Context(), 0, txnOf("", "2"))))
		same(t, "time", time.Since(began).Round(100*time.Millisecond), 2*time.Second)
		wantIs(t, "no other leader", a.awaitOtherLeader(t.Context()), ErrNoLeader)
		a.transport.peers.snapshotSent("b", errInjected)
		must(t, a.Change(t.Context(), Change{Kind: HandOver, Server: "c"}, 0))
		elapse(0)
		wantIs(t, "a failure of the former term", a.transport.peers.get("b").unsent, nil)
		to, _, _ := a.Leader()
		same(t, "leader and lines", []any{to.Address, g.log.Count("was handed over")}, []any{"10.0.0.3:1", 1})
		must(t, a.Shutdown(context.Background()))
		wantIs(t, "after Shutdown", a.TransferLeadership(t.Context(), ""), ErrClosed)
		same(t, "lines", g.log.Count("not handed over"), 0)
	})
	withRig(t, "a leader that stops hands over without a complaint", func(t *testing.T, g *rig) {
		a, _, _ := g.three()
		must(t, a.Shutdown(t.Context()))
		same(t, "lines", []int{g.log.Count("was handed over"), g.log.Count("not handed over")}, []int{1, 0})
	})
	withRig(t, "a silent voter", func(t *testing.T, g *rig) {
		a, _, _ := g.three()
		g.net.Partition([]string{ipOf("a")}, []string{ipOf("b"), ipOf("c")})
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		began := time.Now()
		must(t, a.Shutdown(ctx))
		same(t, "time and lines", []any{time.Since(began), g.log.Count("to b: context deadline exceeded")}, []any{100 * time.Millisecond, 1})
	})
	withRig(t, "a learner does not take over or count as a voter", func(t *testing.T, g *rig) {
		a := g.leader()
		g.join(a, "b")
		all, _ := a.voters()
		same(t, "voters", []any{all, len(a.otherVoters())}, []any{[]string{"a"}, 0})
		wantIs(t, "transfer", a.TransferLeadership(t.Context(), "b"), ErrNotMember)
		must(t, a.Shutdown(context.Background()))
		same(t, "lines", g.log.Count("not handed over"), 0)
		same(t, "without raft", errors.As(a.handOver(t.Context(), ""), new(*NotLeaderError)), true)
	})
}

func TestChangeOutcomes(t *testing.T) {
	withRig(t, "refused and done", func(t *testing.T, g *rig) {
		a := g.leader()
		change := func(kind ChangeKind, server, address string) error {
			return a.Change(t.Context(), Change{Kind: kind, Server: server, Address: address}, 0)
		}
		g.full.Store(true)
		wantText(t, change(AddLearner, "b", "10.0.0.2:1"), "no snapshot could be made")
		g.full.Store(false)
		g.join(a, "b")
		wantText(t, change(AddLearner, "a", "10.0.0.1:1"), "already in the configuration")
		wantText(t, change(Demote, "b", ""), "already has that role")
		wantText(t, change(Promote, "a", ""), "already has that role")
		wantIs(t, "unknown server", change(Remove, "c", ""), ErrNotMember)
		must(t, change(Move, "a", "10.0.0.1:2"))
		must(t, change(Move, "b", "10.0.0.2:2"))
		servers, index := a.Configuration()
		same(t, "servers", servers, []Server{{"a", "10.0.0.1:2", true}, {"b", "10.0.0.2:2", false}})
		same(t, "index", index, a.LogEnd())
	})
	for _, limit := range []time.Duration{time.Millisecond, time.Minute} {
		withRig(t, "unknown without a majority", func(t *testing.T, g *rig) {
			a, _, _ := g.three()
			g.net.Partition([]string{ipOf("a")}, []string{ipOf("b"), ipOf("c")})
			ctx, cancel := context.WithTimeout(t.Context(), limit)
			defer cancel()
			wantText(t, a.Change(ctx, Change{Kind: Demote, Server: "b"}, 0), "the outcome is unknown: demote b")
		})
	}
}

func TestReconcilerReports(t *testing.T) {
	withRig(t, "each change and failure once", func(t *testing.T, g *rig) {
		a := g.leader()
		g.open("b")
		members := make(chan []Member, 1)
		members <- nil
		go a.Reconcile(t.Context(), func() []Member {
			known := <-members
			members <- known
			return known
		})
		lines := func(what string, want ...int) {
			t.Helper()
			elapse(3 * time.Second)
			same(t, what, []int{g.log.Count("can't catch up"), g.log.Count("were not changed"), g.log.Count("were changed")}, want)
		}
		lines("nothing to do", 0, 0, 0)
		a.snapshotState.note(errInjected)
		lines("a snapshot is repeated", 0, 0, 0)
		must(t, a.SnapshotProblem())
		a.snapshotState.note(errInjected)
		g.full.Store(true)
		lines("it fails", 1, 0, 0)
		<-members
		members <- []Member{{Node: "a", Votes: true, Alive: true}, {Node: "b", Server: "b", Address: "10.0.0.2:1", Votes: true, Alive: true}}
		lines("a learner needs it", 1, 1, 0)
		g.full.Store(false)
		lines("the learner is added", 1, 1, 1)
		a.snapshotState.note(errInjected)
		g.full.Store(true)
		lines("a new failure", 2, 1, 1)
	})
	withRig(t, "a learner that keeps up with constant writes is promoted", func(t *testing.T, g *rig) {
		a := g.leader()
		g.join(a, "b")
		g.join(a, "c")
		g.net.SetDelay(80*time.Millisecond, 80*time.Millisecond)
		var members []Member
		for _, node := range []string{"a", "b", "c"} {
			members = append(members, Member{Node: node, Votes: true, Alive: true})
		}
		go a.Reconcile(t.Context(), func() []Member { return members })
		// The second check comes at the next beat, which can be sooner than a write arrives, so the third one may be needed.
		for began := time.Now(); time.Since(began) < 4*reconcileInterval; elapse(70 * time.Millisecond) {
			g.put(a, time.Now().String())
		}
		same(t, "role", a.Peers()[1].Role, RoleVoter)
	})
}

// brokenSnapshots fails in one of its steps.
type brokenSnapshots struct {
	raft.SnapshotStore
	raft.SnapshotSink
	step string
}

func (b brokenSnapshots) at(step string) error {
	if b.step == step {
		return errInjected
	}
	return nil
}

func (b brokenSnapshots) Create(raft.SnapshotVersion, uint64, uint64, raft.Configuration, uint64, raft.Transport) (raft.SnapshotSink, error) {
	return b, b.at("create")
}
func (b brokenSnapshots) Write(p []byte) (int, error) { return len(p), b.at("write") }
func (b brokenSnapshots) Close() error                { return b.at("close") }
func (b brokenSnapshots) Cancel() error               { return nil }

func TestSnapshotsForNewServers(t *testing.T) {
	for _, step := range []string{"create", "write", "close"} {
		r := &Raft{snapshotState: &snapshotState{}}
		sink, err := notedSnapshots{brokenSnapshots{step: step}, r.snapshotState}.Create(1, 1, 1, someServers, 1, nil)
		if err == nil {
			err = persist(storeAt(t, 1).Snapshot(), sink)
		}
		wantIs(t, step, err, errInjected)
		wantIs(t, step, r.SnapshotProblem(), errInjected)
	}
	withRig(t, "one is used for a minute, unless it is unreadable", func(t *testing.T, g *rig) {
		r := g.open("b")
		must(t, r.instance().freshen(t.Context(), r.snapshotState))
		r = g.leader()
		renewed := func() bool {
			g.put(r, time.Now().String())
			must(t, r.instance().freshen(t.Context(), r.snapshotState))
			newest, _ := r.storage.newest()
			return newest.Index == r.LogEnd()
		}
		same(t, "first", renewed(), true)
		elapse(time.Minute - 1)
		same(t, "fresh", renewed(), false)
		elapse(1)
		same(t, "old", renewed(), true)
		_, _, err := notedSnapshots{r.storage.snapshots, r.snapshotState}.Open("missing")
		same(t, "problem", r.SnapshotProblem(), err)
		elapse(1)
		same(t, "unreadable", renewed(), true)
	})
	data := make([]byte, 8<<20+1)
	for _, row := range [][]int{{8<<20 - 1, 1, 1, 2}, {8<<20 + 1, 0, 0, 1}, {1, 1, 1, 3}} {
		entries := []*raft.Log{{Data: data[:row[0]]}, {Data: data[:row[1]]}, {Data: data[:row[2]]}}
		same(t, "entries in a message of 8 MiB", len(fitting(entries)), row[3])
	}
}

func TestOneCommitNoticeAtATime(t *testing.T) {
	withRig(t, "to a silent server", func(t *testing.T, g *rig) {
		a := g.leader()
		g.join(a, "b")
		g.net.Partition([]string{ipOf("a")}, []string{ipOf("b")})
		elapse(time.Second)
		before := a.transport.sent.Load()
		for _, value := range []string{"1", "2", "3"} {
			g.put(a, value)
		}
		elapse(0)
		same(t, "calls", a.transport.sent.Load()-before, 1)
	})
}
