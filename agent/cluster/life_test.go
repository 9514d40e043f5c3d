package cluster

import (
	"testing"
	"time"

	"grapevine/kv/ephemeral"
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
		want         ephemeral.State
		purge        bool
	}{
		{"lives", life{state: ephemeral.Unlisted}, presentNow, false, false, s, ephemeral.Active, false},
		{"returns from orphaned", life{state: ephemeral.Orphaned, waited: 59 * s}, presentNow, false, false, s, ephemeral.Active, false},
		{"returns from hidden", life{state: ephemeral.Hidden, waited: 59 * s}, presentNow, false, true, s, ephemeral.Active, false},
		{"dies", life{state: ephemeral.Active}, absent, false, false, s, ephemeral.Orphaned, false},
		{"dies while held", life{state: ephemeral.Active}, absent, true, false, s, ephemeral.Active, false},
		{"held still", life{state: ephemeral.Active, lost: true, waited: 28 * s}, absent, true, false, s, ephemeral.Active, false},
		{"held too long", life{state: ephemeral.Active, lost: true, waited: 29 * s}, absent, true, false, s, ephemeral.Orphaned, false},
		{"held too long, frozen", life{state: ephemeral.Active, lost: true, waited: 29 * s}, absent, true, true, s, ephemeral.Active, false},
		{"leaves", life{state: ephemeral.Active}, departed, true, false, s, ephemeral.Hidden, true},
		{"leaves, frozen", life{state: ephemeral.Orphaned}, departed, false, true, s, ephemeral.Hidden, true},
		{"orphaned still", life{state: ephemeral.Orphaned, waited: 58 * s}, absent, false, false, s, ephemeral.Orphaned, false},
		{"orphaned too long", life{state: ephemeral.Orphaned, waited: 59 * s}, absent, false, false, s, ephemeral.Hidden, false},
		{"orphaned too long, frozen", life{state: ephemeral.Orphaned, waited: 59 * s}, absent, false, true, time.Hour, ephemeral.Orphaned, false},
		{"orphaned, forgotten by the members", life{state: ephemeral.Orphaned, waited: 59 * s}, noMember, false, false, s, ephemeral.Hidden, false},
		{"unlisted still", life{state: ephemeral.Unlisted, waited: 8 * s}, noMember, false, false, s, ephemeral.Unlisted, false},
		{"unlisted too long", life{state: ephemeral.Unlisted, waited: 9 * s}, noMember, false, false, s, ephemeral.Orphaned, false},
		{"unlisted, then known to be dead", life{state: ephemeral.Unlisted}, absent, false, false, s, ephemeral.Orphaned, false},
		{"hidden still", life{state: ephemeral.Hidden, waited: 3598 * s}, absent, false, false, s, ephemeral.Hidden, false},
		{"hidden too long", life{state: ephemeral.Hidden, waited: 3599 * s}, absent, false, false, s, ephemeral.Hidden, true},
	} {
		got := tt.from.next(tt.seen, tt.held, tt.frozen, tt.passed)
		if got.state != tt.want || got.purge != tt.purge {
			t.Errorf("%s: %+v; want %s, purge %v", tt.name, got, tt.want, tt.purge)
		}
	}
}
