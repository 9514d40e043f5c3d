package cluster

import (
	"testing"
	"time"

	"grapevine/kv"
	"grapevine/kv/ephemeral"
	"grapevine/kv/gossip"
)

// The keys of a dead majority are not kept forever.
func TestMissingMemberCountsForADay(t *testing.T) {
	o := &owners{roster: new(roster), recent: map[kv.OwnerID]recentMember{}, states: map[kv.OwnerID]ownerState{"a": {state: ephemeral.Orphaned}}}
	start := time.Now()
	for _, step := range []struct {
		after  time.Duration
		seen   presence
		recent bool
	}{{0, absent, false}, {0, present, true}, {48 * time.Hour, absent, true}, {71 * time.Hour, noMember, true}, {72 * time.Hour, noMember, false}} {
		o.noteRecent("a", step.seen, start.Add(step.after))
		if _, recent := o.recent["a"]; recent != step.recent {
			t.Errorf("after %v: recent is %v, want %v", step.after, recent, step.recent)
		}
	}
}

func TestMemberThatDiesDuringProbeCountsOnce(t *testing.T) {
	living := []gossip.Member{{ID: "a"}, {ID: "b"}, {ID: "dying"}}
	missing := []kv.OwnerID{"dying", "dead", "stopped"}
	if got := countRecent(living, missing, map[kv.OwnerID]bool{"stopped": true}); got != 4 {
		t.Errorf("got %d recent members, want 4", got)
	}
}

func TestRecentMembersSurviveARestart(t *testing.T) {
	store, err := kv.Open(kv.Options{})
	must(t, err)
	now := time.Now()
	for _, owner := range []kv.OwnerID{"gone", "missing", "settled", "self"} {
		addOwner(t, store, owner, kv.Key(nodePrefix+owner), "{}")
		store.SetOwner(owner, ephemeral.Orphaned)
	}
	start := func() *owners {
		o := &owners{roster: &roster{store: store}, self: "self", recent: map[kv.OwnerID]recentMember{}, settled: map[kv.OwnerID]time.Time{}}
		o.loadRecent(now)
		return o
	}
	o := start() // as after an upgrade, without a stored list
	expect(t, len(o.recent), 3)
	must(t, o.saveRecent())
	delete(o.recent, "gone")
	o.settled["settled"] = now
	must(t, o.saveRecent())
	o = start()
	expect(t, o.recent, map[kv.OwnerID]recentMember{"missing": {lost: now}, "settled": {lost: now}})
	expect(t, o.settled, map[kv.OwnerID]time.Time{"settled": now})
	expect(t, store.Owners()[0].State, ephemeral.Hidden)
	o.noteRecent("settled", present, now)
	expect(t, o.settled, nil)
}
