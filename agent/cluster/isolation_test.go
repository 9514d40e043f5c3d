package cluster

import (
	"testing"
	"time"

	"grapevine/kv"
	"grapevine/kv/gossip"
)

// The keys of a dead majority are not kept forever.
func TestMissingMemberCountsForADay(t *testing.T) {
	o := &owners{recent: map[kv.OwnerID]recentMember{}, lives: map[kv.OwnerID]life{"a": {state: kv.OwnerOrphaned}}}
	start := time.Now()
	for _, step := range []struct {
		after  time.Duration
		seen   presence
		recent bool
	}{{0, absent, false}, {0, presentNow, true}, {48 * time.Hour, absent, true}, {71 * time.Hour, noMember, true}, {72 * time.Hour, noMember, false}} {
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
