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
		from         ownerState
		seen         presence
		held, frozen bool
		passed       time.Duration
		want         ephemeral.State
		purge        bool
	}{
		{"lives", ownerState{state: ephemeral.Unlisted}, present, false, false, s, ephemeral.Active, false},
		{"returns from orphaned", ownerState{state: ephemeral.Orphaned, waited: 59 * s}, present, false, false, s, ephemeral.Active, false},
		{"returns from hidden", ownerState{state: ephemeral.Hidden, waited: 59 * s}, present, false, true, s, ephemeral.Active, false},
		{"dies", ownerState{state: ephemeral.Active}, absent, false, false, s, ephemeral.Orphaned, false},
		{"dies while held", ownerState{state: ephemeral.Active}, absent, true, false, s, ephemeral.Active, false},
		{"held still", ownerState{state: ephemeral.Active, lost: true, waited: 28 * s}, absent, true, false, s, ephemeral.Active, false},
		{"held too long", ownerState{state: ephemeral.Active, lost: true, waited: 29 * s}, absent, true, false, s, ephemeral.Orphaned, false},
		{"held too long, frozen", ownerState{state: ephemeral.Active, lost: true, waited: 29 * s}, absent, true, true, s, ephemeral.Active, false},
		{"leaves", ownerState{state: ephemeral.Active}, departed, true, false, s, ephemeral.Hidden, true},
		{"leaves, frozen", ownerState{state: ephemeral.Orphaned}, departed, false, true, s, ephemeral.Hidden, true},
		{"orphaned still", ownerState{state: ephemeral.Orphaned, waited: 58 * s}, absent, false, false, s, ephemeral.Orphaned, false},
		{"orphaned too long", ownerState{state: ephemeral.Orphaned, waited: 59 * s}, absent, false, false, s, ephemeral.Hidden, false},
		{"orphaned too long, frozen", ownerState{state: ephemeral.Orphaned, waited: 59 * s}, absent, false, true, time.Hour, ephemeral.Orphaned, false},
		{"orphaned, forgotten by the members", ownerState{state: ephemeral.Orphaned, waited: 59 * s}, noMember, false, false, s, ephemeral.Hidden, false},
		{"unlisted still", ownerState{state: ephemeral.Unlisted, waited: 8 * s}, noMember, false, false, s, ephemeral.Unlisted, false},
		{"unlisted too long", ownerState{state: ephemeral.Unlisted, waited: 9 * s}, noMember, false, false, s, ephemeral.Orphaned, false},
		{"unlisted, then known to be dead", ownerState{state: ephemeral.Unlisted}, absent, false, false, s, ephemeral.Orphaned, false},
		{"hidden still", ownerState{state: ephemeral.Hidden, waited: 3598 * s}, absent, false, false, s, ephemeral.Hidden, false},
		{"hidden too long", ownerState{state: ephemeral.Hidden, waited: 3599 * s}, absent, false, false, s, ephemeral.Hidden, true},
	} {
		got := tt.from.next(tt.seen, tt.held, tt.frozen, tt.passed)
		if got.state != tt.want || got.purge != tt.purge {
			t.Errorf("%s: %+v; want %s, purge %v", tt.name, got, tt.want, tt.purge)
		}
	}
}
