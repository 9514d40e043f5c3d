package cluster

import (
	"context"
	"log/slog"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/internal/base/notify"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
	"grapevine/kv/ephemeral"
	"grapevine/kv/gossip"
)

// ownersRig tracks the owner x, which has one key, on a node without a cluster.
type ownersRig struct {
	*owners
	t      *testing.T
	listed atomic.Pointer[[]gossip.Member]
	moved  notify.Signal
	logged testutil.Log
}

// unlisted is the status of a node that gossip doesn't list.
const unlisted gossip.Status = 99

func withOwners(t *testing.T, test func(*testing.T, *ownersRig)) {
	synctest.Test(t, func(t *testing.T) {
		r, store := &ownersRig{t: t}, emptyStore(t)
		r.owners = &owners{
			self: "self", roster: newRoster("self", store, slog.New(slog.NewTextHandler(&r.logged, nil))),
			changed: r.moved.Next, pace: func(context.Context) {},
			members:   func() []gossip.Member { return *r.listed.Load() },
			updatedAt: time.Now(), died: make(chan struct{}, 1),
			states: map[kv.OwnerID]ownerState{}, recent: map[kv.OwnerID]recentMember{}, silentSince: map[ownedKey]time.Time{},
			settled: map[kv.OwnerID]time.Time{}, removed: map[kv.OwnerID]time.Time{},
		}
		addOwner(t, store, "x", nodePrefix+"x", "{}")
		r.list(unlisted)
		test(t, r)
	})
}

func emptyStore(t *testing.T) *kv.Store {
	store, err := kv.Open(kv.Options{})
	must(t, err)
	t.Cleanup(func() { _ = store.Close() }) // a test may have closed it
	return store
}

// list sets the status of x in gossip.
func (r *ownersRig) list(status gossip.Status) {
	members := []gossip.Member{{ID: "self", Status: gossip.Alive}}
	if status != unlisted {
		members = append(members, gossip.Member{ID: "x", Status: status})
	}
	r.listed.Store(&members)
}

// see lets time pass, and looks at x in each status.
func (r *ownersRig) see(after time.Duration, statuses ...gossip.Status) (calm bool) {
	time.Sleep(after)
	for _, status := range statuses {
		r.list(status)
		calm = r.update(time.Now())
	}
	return calm
}

// hold announces a restart of x.
func (r *ownersRig) hold() {
	change := ephemeral.Change{Owner: "x", Incarnation: 1 << 20, From: 1, Seq: 2, Held: 2}
	must(r.t, errorOf2(r.store.ApplyOwned([][]byte{ephemeral.AppendChange(nil, change)})))
}

// run runs a task until stop is called or the test ends.
func (r *ownersRig) run(task func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(r.t.Context())
	go task(ctx)
	synctest.Wait()
	stop = func() {
		cancel()
		synctest.Wait()
	}
	r.t.Cleanup(stop)
	return stop
}

func (r *ownersRig) wasRemoved(owner kv.OwnerID) bool {
	removed, _ := r.isRemoved(r.t.Context(), owner)
	return removed
}

var (
	xActive   = Owners{Active: 2, Keys: 1}
	xOrphaned = Owners{Active: 1, Orphaned: 1, Keys: 1}
	xHidden   = Owners{Active: 1, Hidden: 1}
	xDropped  = Owners{Active: 1}
)

func TestKeysOfAMissingOwnerExpire(t *testing.T) {
	type step struct {
		after  time.Duration
		status gossip.Status
		want   Owners
		calm   bool
	}
	const s = time.Second
	joins := step{0, gossip.Alive, xActive, true}
	for name, tt := range map[string]struct {
		held           bool
		shown          map[kv.OwnerID]kv.OwnerMark
		steps          []step
		changes, drops int // in the log
	}{
		"dies": {changes: 2, drops: 1, steps: []step{
			joins,
			{s, gossip.Suspect, xActive, true},
			{time.Hour, gossip.Dead, xOrphaned, false},
			{59 * s, gossip.Dead, xOrphaned, false},
			{s, gossip.Dead, xHidden, false},
			{3599 * s, unlisted, xHidden, false},
			{s, unlisted, xDropped, true},
			{s, unlisted, xDropped, true},
		}},
		"leaves": {changes: 1, drops: 1, steps: []step{joins, {0, gossip.Left, xDropped, true}}},
		"restarts": {held: true, changes: 1, steps: []step{
			joins, {time.Hour, gossip.Dead, xActive, false}, {29 * s, gossip.Dead, xActive, false}, {s, gossip.Dead, xOrphaned, false},
		}},
		"was never a member": {changes: 1, steps: []step{{time.Hour, unlisted, xHidden, false}, {9 * s, unlisted, xHidden, false}, {s, unlisted, xOrphaned, false}}},
		"is served elsewhere": {shown: map[kv.OwnerID]kv.OwnerMark{"x": {}}, changes: 1, steps: []step{
			{0, unlisted, xHidden, false}, {10 * s, unlisted, xOrphaned, false},
		}},
		"is not served elsewhere": {shown: map[kv.OwnerID]kv.OwnerMark{}, changes: 1, steps: []step{
			{0, unlisted, xHidden, false}, {9 * s, unlisted, xHidden, false}, {s, unlisted, xHidden, false},
		}},
		"is not served elsewhere, but listed": {shown: map[kv.OwnerID]kv.OwnerMark{}, steps: []step{{0, gossip.Dead, xOrphaned, false}}},
		"is not served elsewhere, but met":    {shown: map[kv.OwnerID]kv.OwnerMark{}, changes: 1, steps: []step{joins, {0, unlisted, xOrphaned, false}}},
	} {
		t.Run(name, func(t *testing.T) {
			withOwners(t, func(t *testing.T, r *ownersRig) {
				if tt.held {
					r.hold()
				}
				r.setServedElsewhere(tt.shown)
				for i, step := range tt.steps {
					calm := r.see(step.after, step.status)
					expect(t, []any{i, r.currentCounts(), calm}, []any{i, step.want, step.calm})
				}
				expect(t, []int{r.logged.Count("is now"), r.logged.Count("are dropped")}, []int{tt.changes, tt.drops})
			})
		})
	}
}

func TestMemberWithoutKeysIsForgottenSilently(t *testing.T) {
	withOwners(t, func(t *testing.T, r *ownersRig) {
		r.store = emptyStore(t)
		r.see(0, gossip.Alive, gossip.Left, gossip.Alive, unlisted)
		expect(t, r.currentCounts(), xDropped)
		expect(t, r.unsettled(), nil)
		expect(t, r.logged.String(), "")
		addOwner(t, r.store, "x", nodePrefix+"x", "{}")
		expect(t, r.currentCounts().Keys, 0)
	})
}

func TestOwnersAreFollowedAsMembersKeysAndTimeChange(t *testing.T) {
	withOwners(t, func(t *testing.T, r *ownersRig) {
		r.list(gossip.Alive)
		r.run(r.watchMembers)
		expect(t, r.currentCounts(), xActive)
		r.list(gossip.Dead)
		pass(time.Minute)
		expect(t, r.currentCounts(), xActive) // it doesn't poll while all owners live
		r.moved.Notify()
		pass(59 * time.Second)
		expect(t, r.currentCounts(), xOrphaned)
		pass(time.Second)
		expect(t, r.currentCounts(), xHidden)
		addOwner(t, r.store, "y", nodePrefix+"y", "{}")
		pass(time.Second)
		expect(t, r.currentCounts().Hidden, 2)
	})
}

func TestKeysAreKeptWhileTheNodeMayBeCutOff(t *testing.T) {
	withOwners(t, func(t *testing.T, r *ownersRig) {
		r.run(r.runProbes)
		r.see(0, gossip.Alive, gossip.Dead)
		pass(time.Second)
		frozen := Owners{Active: 1, Orphaned: 1, Keys: 1, Frozen: true, Freezes: 1}
		r.see(time.Hour, gossip.Dead)
		expect(t, r.currentCounts(), frozen)
		testutil.Contains(t, r.logged.String(), "reached=1 members=2")
		r.see(0, gossip.Alive)
		expect(t, r.currentCounts().Frozen, false)
	})
}

func TestSettledDeathsDontFreezeKeys(t *testing.T) {
	withOwners(t, func(t *testing.T, r *ownersRig) {
		x := []kv.OwnerID{"x"}
		r.see(0, gossip.Alive)
		r.checkIsolation(t.Context())
		expect(t, r.currentCounts(), xActive)
		r.settle(x) // it has returned during the probe
		expect(t, r.hasUnsettledOrphans(), false)
		r.see(0, gossip.Dead)
		r.checkIsolation(canceled())
		expect(t, r.currentCounts(), xOrphaned)
		expect(t, []any{r.hasUnsettledOrphans(), r.unsettled()}, []any{true, x})
		r.checkIsolation(t.Context())
		r.settle(x)
		stored, _ := r.store.Local(localRecent + "x")
		told, _ := r.serveSettled(t.Context(), []kv.OwnerID{"y", "x"})
		expect(t, []any{string(stored), told, len(r.unsettled()), r.currentCounts().Frozen}, []any{"settled", x, 0, true})
		expect(t, []bool{r.hasUnsettledOrphans(), r.currentCounts().Frozen}, []bool{false, false})
		pass(24 * time.Hour)
		expect(t, r.hasUnsettledOrphans(), false)
		pass(1)
		expect(t, r.hasUnsettledOrphans(), true)
		r.settle(x)
		r.counts.Frozen = true // because of another owner
		r.see(0, gossip.Dead)
		expect(t, r.currentCounts().Hidden, 1)
	})
}

func TestStoppedMemberCountsOnlyIfItWasNotMet(t *testing.T) {
	withOwners(t, func(t *testing.T, r *ownersRig) {
		r.hold()
		r.see(0, gossip.Alive, gossip.Dead)
		expect(t, r.probeMembers(t.Context()), probeResult{missing: []kv.OwnerID{"x"}, majority: true, reached: 1, members: 1})
		r.recent["x"] = recentMember{lost: time.Now()}
		expect(t, r.probeMembers(t.Context()), probeResult{missing: []kv.OwnerID{"x"}, reached: 1, members: 2})
	})
}

func TestOrphanedKeyIsHiddenWhileItsAddressIsSilent(t *testing.T) {
	withOwners(t, func(t *testing.T, r *ownersRig) {
		var responds atomic.Bool
		r.isReachable = func(kv.Entry) bool { return responds.Load() }
		check := func(after time.Duration, keys, silenced int) {
			t.Helper()
			pass(after)
			expect(t, []int{r.currentCounts().Keys, int(r.currentCounts().Silenced)}, []int{keys, silenced})
		}
		r.see(0, gossip.Alive, gossip.Dead)
		r.run(r.runProbes)
		check(20*time.Second, 1, 0)
		r.see(0, gossip.Alive)
		check(time.Minute, 1, 0)
		r.see(0, gossip.Dead)
		check(34*time.Second, 1, 0)
		check(time.Second, 0, 1)
		check(time.Minute, 0, 1)
		responds.Store(true)
		check(10*time.Second, 1, 1)
		expect(t, r.logged.Count("is used again"), 1)
		responds.Store(false)
		check(35*time.Second, 0, 2)
	})
}

func TestOwnersAreSavedAfterChangesAndAtTheEnd(t *testing.T) {
	withOwners(t, func(t *testing.T, r *ownersRig) {
		saved := func() bool {
			_, there := r.store.Local(localRecent + "x")
			return there
		}
		stop := r.run(r.persist)
		r.see(0, gossip.Alive)
		pass(time.Second - 1)
		expect(t, saved(), false)
		pass(1)
		expect(t, saved(), true)
		r.remove("x")
		stop()
		expect(t, []int{r.logged.Count("WARN"), r.logged.Count("ERROR")}, []int{0, 0})
		expect(t, saved(), false)
	})
}

func TestSteadyChangesOfOthersAreSavedLessOften(t *testing.T) {
	for owner, want := range map[kv.OwnerID][2]int{"x": {5, 7}, "self": {29, 31}} {
		withOwners(t, func(t *testing.T, r *ownersRig) {
			own, err := r.store.Own("self")
			must(t, err)
			must(t, errorOf(own.Begin(0)))
			r.run(r.persist)
			records := map[string]bool{}
			for i := range 100 {
				if owner == "self" {
					must(t, own.Put(nodePrefix+"self", []byte(strconv.Itoa(i))))
				} else {
					addOwner(t, r.store, owner, nodePrefix+"x", strconv.Itoa(i))
				}
				pass(300 * time.Millisecond)
				record, _ := r.store.Local("own/" + string(owner))
				records[string(record)] = true
			}
			if len(records) < want[0] || len(records) > want[1] {
				t.Errorf("%d states of %s were saved in 30 s, want %d to %d", len(records), owner, want[0], want[1])
			}
		})
	}
}

func TestFailureToSaveOwnersIsLoggedOnce(t *testing.T) {
	withOwners(t, func(t *testing.T, r *ownersRig) {
		var err error
		r.store, err = kv.Open(kv.Options{Path: filepath.Join(t.TempDir(), "store")})
		must(t, err)
		addOwner(t, r.store, "x", nodePrefix+"x", "{}")
		must(t, r.store.Close())
		r.run(r.persist)
		for _, status := range []gossip.Status{gossip.Alive, gossip.Dead} {
			r.see(0, status)
			pass(time.Second)
		}
		expect(t, r.logged.Count("can't save"), 1)
	})
}

func TestOnlyADeadMemberThatLeavesWasRemoved(t *testing.T) {
	for before, want := range map[ownerState]bool{
		{state: ephemeral.Active}: false, {state: ephemeral.Unlisted}: false, {state: ephemeral.Hidden, purge: true}: false,
		{state: ephemeral.Active, lost: true}: true, {state: ephemeral.Orphaned}: true, {state: ephemeral.Hidden}: true,
	} {
		withOwners(t, func(t *testing.T, r *ownersRig) {
			r.states["x"] = before
			r.noteRemoval("x", absent)
			expect(t, r.wasRemoved("x"), false)
			r.see(0, gossip.Left)
			expect(t, []any{before, r.wasRemoved("x")}, []any{before, want})
			r.see(0, gossip.Alive)
			expect(t, r.wasRemoved("x"), false)
		})
	}
}

func TestRemovalDropsOnlyThatMemberAndIsKnownForAnHour(t *testing.T) {
	withOwners(t, func(t *testing.T, r *ownersRig) {
		addOwner(t, r.store, "y", nodePrefix+"y", "{}")
		r.see(0, gossip.Alive, gossip.Dead)
		r.remove("unknown")
		r.remove("x")
		expect(t, []bool{r.wasRemoved("x"), r.wasRemoved("unknown")}, []bool{true, false})
		expect(t, r.unsettled(), nil)
		pass(time.Hour)
		r.remove("y") // it was never seen alive
		expect(t, []int{len(r.store.OwnedBy("x")), len(r.store.OwnedBy("y")), r.logged.Count("are dropped")}, []int{0, 1, 1})
		expect(t, r.wasRemoved("x"), true)
		pass(1)
		r.remove("y")
		expect(t, r.wasRemoved("x"), false)
	})
}
