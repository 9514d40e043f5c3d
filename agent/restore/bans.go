package restore

import (
	"time"

	"grapevine/gateway/auth/block"
	"grapevine/gateway/auth/revocation"
	"grapevine/kv"
)

// InSnapshot reports whether snapshots contain a key.
func InSnapshot(key kv.Key) bool { return Restorable(key) || isBan(key) }

// isBan reports whether a key is a revocation or a block. A restore may add such a key, but never changes or deletes one.
func isBan(key kv.Key) bool { return kv.Under(revocation.Prefix, key) || kv.Under(block.Prefix, key) }

// MissingBans returns the changes that add those revocations and blocks of a snapshot that have not expired, and that the cluster
// lacks. Blocks are added only to an empty cluster. In any other, an operator may have lifted them since the snapshot.
func MissingBans(current kv.View, saved []kv.Entry, now time.Time) (changes []Change) {
	withBlocks := IsEmpty(current)
	for _, e := range saved {
		inForce := false
		switch {
		case kv.Under(revocation.Prefix, e.Key):
			r := revocation.Decode(e.Value)
			inForce = r != nil && r.Expires.After(now)
		case withBlocks && kv.Under(block.Prefix, e.Key):
			b := block.Decode(e)
			inForce = b != nil && b.Until.After(now)
		}
		if !inForce {
			continue
		}
		if _, exists := current.Get(e.Key); !exists {
			changes = append(changes, Change{Key: e.Key, After: &e})
		}
	}
	return changes
}
