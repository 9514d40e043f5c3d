package ephemeral

import (
	"iter"
	"slices"
)

// readOnlyBit is set in the incarnations of read-only owners, and in no others. The node that receives a change from its
// owner checks that. The role thus reaches all nodes together with the keys, and needs no signature.
const readOnlyBit = 1 << 48

// ReadOnly reports whether the mark belongs to a read-only owner, whose keys never replace the keys of another owner.
func (m Mark) ReadOnly() bool { return m.Incarnation&readOnlyBit != 0 }

// withRole returns incarnation, or a higher one if that is necessary to show whether the owner is read-only.
func withRole(incarnation uint64, readOnly bool) uint64 {
	if (Mark{Incarnation: incarnation}).ReadOnly() == readOnly {
		return incarnation
	}
	return (incarnation/readOnlyBit+1)*readOnlyBit | incarnation&(1<<startBits-1)
}

// Restrict makes this node a read-only owner, and must be called before Begin. Put returns the error of check, and existing
// keys that check rejects are withdrawn.
func (o *Own) Restrict(check func(Key) error) {
	o.check.Store(&check)
	_ = o.Withdraw(slices.DeleteFunc(o.keys(false), func(key Key) bool { return check(key) == nil })...) // withdrawing can't fail
}

// OwnDelta is OwnerDelta on a read-only owner: it returns only the changes of this node.
func (k *Keys) OwnDelta(vector []byte) (changes iter.Seq[[]byte], behind bool, err error) {
	return k.delta(vector, k.isSelf)
}

// OwnerDeltaFor is OwnerDelta for the vector of a read-only owner. The vector can't dispute this node's mark, and behind
// refers only to the changes of that owner.
func (k *Keys) OwnerDeltaFor(sender OwnerID, vector []byte) (changes iter.Seq[[]byte], behind bool, err error) {
	theirs, err := decodeVector(vector)
	if err != nil {
		return nil, false, err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.lackedBy(theirs, anyOwner), !k.isSelf(sender) && k.lacks(sender, theirs[sender]), nil
}
