package ephemeral

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"

	"grapevine/internal/base/xslices"
)

// State is how this node treats an owner, which is a node that writes ephemeral keys. It is never sent to other nodes.
type State uint8

const (
	// Unlisted: the owner is not a known member. Its keys are kept but not shown.
	Unlisted State = iota
	// Active: the owner is alive.
	Active
	// Orphaned: the owner can't be reached. Its keys are shown, but the same keys of active owners take
	// precedence.
	Orphaned
	// Hidden: the owner has been unreachable for a long time. Its keys are kept up to date but not shown.
	Hidden
)

var states = [...]string{"unlisted", "active", "orphaned", "hidden"}

func (s State) String() string {
	if int(s) < len(states) {
		return states[s]
	}
	return fmt.Sprintf("state %d", uint8(s))
}

// shown reports whether the keys of an owner in this state are visible to the readers of the store.
func (s State) shown() bool { return s == Active || s == Orphaned }

// Status describes a known owner.
type Status struct {
	Owner OwnerID
	Mark  Mark
	State State
	Keys  int // the number of its keys
	// Held means that the owner has announced a restart.
	Held bool
	// Purged means that its keys were removed, and changes up to Mark are ignored.
	Purged bool
}

// Owners returns all known owners, sorted by id.
func (k *Keys) Owners() []Status {
	k.mu.Lock()
	defer k.mu.Unlock()
	all := make([]Status, 0, len(k.owners))
	for owner, l := range xslices.ByKey(k.owners) {
		all = append(all, Status{Owner: owner, Mark: l.mark, State: l.state, Keys: len(l.live), Held: l.restartSeq > 0, Purged: l.purged})
	}
	return all
}

// OwnerMark returns the mark of an owner on this node, whether its keys are shown or not. known is false if the
// owner is unknown or was purged, so that none of its keys will be shown. The changes up to mark have been
// published.
func (k *Keys) OwnerMark(owner OwnerID) (mark Mark, known bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	l := k.owners[owner]
	if l == nil || l.purged {
		return Mark{}, false
	}
	return l.mark, true
}

// OwnerChanged returns a channel that is closed when the keys or the state of any owner change. Call it before
// reading them, so that no change is missed.
func (k *Keys) OwnerChanged() <-chan struct{} {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.changed.Next()
}

// NodesChanged returns a channel that is closed when an owner appears, restarts, is purged or returns, or changes its key
// gateway/nodes/OWNER. Until then, each call returns the same channel.
func (k *Keys) NodesChanged() <-chan struct{} {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.nodes.Next()
}

// SetOwner sets how this node treats an owner. The owner may still be unknown. This node itself is always
// active. The state is neither stored nor sent to other nodes.
func (k *Keys) SetOwner(owner OwnerID, state State) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.isSelf(owner) {
		return
	}
	k.states[owner] = state
	l := k.owners[owner]
	if l == nil || l.state == state {
		return
	}
	l.state = state
	if state == Active {
		for _, c := range l.live {
			c.silent = false
		}
	}
	k.expose(slices.Collect(maps.Keys(l.live)))
	k.changed.Notify()
}

// ForgetOwner resets the state of an owner that is no longer a member.
func (k *Keys) ForgetOwner(owner OwnerID) {
	k.SetOwner(owner, Unlisted)
	k.mu.Lock()
	defer k.mu.Unlock()
	delete(k.states, owner)
}

// PurgeOwner removes the keys of an owner. Its mark remains: changes up to it are ignored, so that
// other nodes can't bring the keys back.
func (k *Keys) PurgeOwner(owner OwnerID) {
	k.mu.Lock()
	defer k.mu.Unlock()
	l := k.owners[owner]
	if l == nil || l.purged || k.isSelf(owner) {
		return
	}
	k.change(l, func() []Key {
		gone := slices.Collect(maps.Keys(l.live))
		l.empty()
		l.purged = true
		return gone
	})
	// An owner that is purged repeatedly has only one place in the list.
	k.purgedOwners = append(slices.DeleteFunc(k.purgedOwners, func(o OwnerID) bool { return o == owner }), owner)
}

// OwnedRefused returns the number of changes of other nodes' keys that were rejected since the store was opened,
// because of MaxOwners or MaxBytes. They are fetched again when there is room.
func (k *Keys) OwnedRefused() uint64 {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.refused
}

// OwnedBy returns the entries of an owner, shown or not, sorted by key.
func (k *Keys) OwnedBy(owner OwnerID) []Entry {
	k.mu.Lock()
	defer k.mu.Unlock()
	l := k.owners[owner]
	if l == nil {
		return nil
	}
	entries := make([]Entry, 0, len(l.live))
	for _, key := range slices.Sorted(maps.Keys(l.live)) {
		entries = append(entries, l.entry(key))
	}
	return entries
}

// Duplicates returns the keys with a prefix for which an active owner has a different value than the value that is shown. It maps
// each key to the owner whose value is shown. The other value doesn't count if it is draining, if it is a copy (RankCopies), or if
// its owner has announced a restart.
func (k *Keys) Duplicates(prefix string) map[Key]OwnerID {
	k.mu.Lock()
	defer k.mu.Unlock()
	found := map[Key]OwnerID{}
	for key, claimants := range k.claimants {
		if len(claimants) < 2 || !strings.HasPrefix(string(key), prefix) {
			continue
		}
		shown := k.winner(key)
		copies := k.copiesOf(key, shown)
		for _, l := range claimants {
			isRunning := l.state == Active && l.restartSeq == 0
			wanted := isRunning && !l.live[key].draining && !slices.Contains(copies, l)
			if wanted && !bytes.Equal(l.live[key].value, shown.live[key].value) {
				found[key] = shown.owner
			}
		}
	}
	return found
}

// SilenceOwned hides a key of an owner that is not active, because its address does not respond. The key is
// shown again when the owner becomes active or writes it again.
func (k *Keys) SilenceOwned(owner OwnerID, key Key) {
	k.mu.Lock()
	defer k.mu.Unlock()
	l := k.owners[owner]
	if l == nil || l.live[key] == nil || l.state == Active {
		return
	}
	l.live[key].silent = true
	k.expose([]Key{key})
}

// UnsilenceOwned undoes SilenceOwned. It reports whether the key was hidden by it.
func (k *Keys) UnsilenceOwned(owner OwnerID, key Key) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	l := k.owners[owner]
	if l == nil || l.live[key] == nil || !l.live[key].silent {
		return false
	}
	l.live[key].silent = false
	k.expose([]Key{key})
	return true
}

// isSelf reports whether an owner is this node. The caller holds mu.
func (k *Keys) isSelf(owner OwnerID) bool { return k.own != nil && k.own.log.owner == owner }
