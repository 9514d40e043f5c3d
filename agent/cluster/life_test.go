package cluster

import (
	"testing"
	"time"

	"grapevine/kv"
)

// Each row is a transition between the states in docs/design/replication.md#states-of-an-owner.
func TestOwnerStates(t *testing.T) {
	const s = time.Second
	for _, tt := range []struct {
		name         string
		from         life
		seen         presence
		held, frozen bool
		passed       time.Duration
		want         kv.OwnerState
		purge        bool
	}{
		{"lives", life{state: kv.OwnerUnlisted}, presentNow, false, false, s, kv.OwnerActive, false},
		{"returns from orphaned", life{state: kv.OwnerOrphaned, waited: 59 * s}, presentNow, false, false, s, kv.OwnerActive, false},
		{"returns from hidden", life{state: kv.OwnerHidden, waited: 59 * s}, presentNow, false, true, s, kv.OwnerActive, false},
		{"dies", life{state: kv.OwnerActive}, absent, false, false, s, kv.OwnerOrphaned, false},
		{"dies while held", life{state: kv.OwnerActive}, absent, true, false, s, kv.OwnerActive, false},
		{"held still", life{state: kv.OwnerActive, lost: true, waited: 28 * s}, absent, true, false, s, kv.OwnerActive, false},
		{"held too long", life{state: kv.OwnerActive, lost: true, waited: 29 * s}, absent, true, false, s, kv.OwnerOrphaned, false},
		{"held too long, frozen", life{state: kv.OwnerActive, lost: true, waited: 29 * s}, absent, true, true, s, kv.OwnerActive, false},
		{"leaves", life{state: kv.OwnerActive}, departed, true, false, s, kv.OwnerHidden, true},
		{"leaves, frozen", life{state: kv.OwnerOrphaned}, departed, false, true, s, kv.OwnerHidden, true},
		{"orphaned still", life{state: kv.OwnerOrphaned, waited: 58 * s}, absent, false, false, s, kv.OwnerOrphaned, false},
		{"orphaned too long", life{state: kv.OwnerOrphaned, waited: 59 * s}, absent, false, false, s, kv.OwnerHidden, false},
		{"orphaned too long, frozen", life{state: kv.OwnerOrphaned, waited: 59 * s}, absent, false, true, time.Hour, kv.OwnerOrphaned, false},
		{"orphaned, forgotten by the members", life{state: kv.OwnerOrphaned, waited: 59 * s}, noMember, false, false, s, kv.OwnerHidden, false},
		{"unlisted still", life{state: kv.OwnerUnlisted, waited: 8 * s}, noMember, false, false, s, kv.OwnerUnlisted, false},
		{"unlisted too long", life{state: kv.OwnerUnlisted, waited: 9 * s}, noMember, false, false, s, kv.OwnerOrphaned, false},
		{"unlisted, then known to be dead", life{state: kv.OwnerUnlisted}, absent, false, false, s, kv.OwnerOrphaned, false},
		{"hidden still", life{state: kv.OwnerHidden, waited: 3598 * s}, absent, false, false, s, kv.OwnerHidden, false},
		{"hidden too long", life{state: kv.OwnerHidden, waited: 3599 * s}, absent, false, false, s, kv.OwnerHidden, true},
	} {
		got := tt.from.next(tt.seen, tt.held, tt.frozen, tt.passed)
		if got.state != tt.want || got.purge != tt.purge {
			t.Errorf("%s: %+v; want %s, purge %v", tt.name, got, tt.want, tt.purge)
		}
	}
}
