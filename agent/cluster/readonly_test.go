package cluster

import (
	"testing"

	"grapevine/agent/identity"
	"grapevine/kv"
)

// Other nodes learn the role only from the incarnation.
func TestReadOnlyEdgeCantHideItsRole(t *testing.T) {
	from := identity.Peer{Node: "a", Role: identity.ReadOnlyEdge}
	for incarnation, valid := range map[uint64]bool{1 << 20: false, 1 << 48: true, 1 << 49: false} {
		if err := checkReadOnlyChange(from, kv.OwnerChange{Owner: "a", Incarnation: incarnation}); (err == nil) != valid {
			t.Errorf("incarnation %#x: %v", incarnation, err)
		}
	}
}
