package cluster

import (
	"sync"

	"grapevine/gateway/plan"
	"grapevine/gateway/upstream"
	"grapevine/kv"
	"grapevine/kv/ephemeral"
)

// batches decides which changes of ephemeral keys gossip may hold back for a batch: the steps of a deploy, and good results of health
// checks. Their delay fails no request.
type batches struct {
	store *kv.Store
	self  kv.OwnerID

	// The store already has a change of this node when gossip asks about it, so these fields keep the state before it.
	mu       sync.Mutex
	mark     kv.OwnerMark    // of the latest change of this node that gossip has asked about
	draining map[kv.Key]bool // has each instance of this node at that mark
}

// lookUp reports whether an instance existed before a change, and whether the change's owner was draining it.
type lookUp func(kv.Key) (exists, draining bool)

// canWait implements gossip.Options.CanWait.
func (b *batches) canWait(encoded []byte) bool {
	change, err := ephemeral.DecodeChange(encoded)
	if err != nil {
		return false
	}
	if change.Owner == b.self {
		return b.ownCanWait(change)
	}
	known, _ := b.store.OwnerMark(change.Owner)
	if markOf(change).Compare(known) <= 0 { // most changes are copies, which are not forwarded
		return false
	}
	view := b.store.View()
	return isHarmless(change, func(key kv.Key) (exists, draining bool) {
		entry, exists := view.Get(key)
		return exists, exists && entry.Own != nil && entry.Own.Owner == change.Owner && entry.Own.Draining
	})
}

// ownCanWait is canWait for a change of this node, which it also records.
func (b *batches) ownCanWait(change ephemeral.Change) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	mark := markOf(change)
	if mark.Compare(b.mark) <= 0 { // a copy from a neighbour
		return false
	}
	follows := b.mark == kv.OwnerMark{Incarnation: change.Incarnation, Seq: change.From}
	b.mark = mark
	if !follows {
		b.draining = map[kv.Key]bool{}
		for _, entry := range b.store.OwnedBy(b.self) {
			b.record(ephemeral.Op{Key: entry.Key}) // the store may be ahead, so its drains don't count
		}
	}
	harmless := follows && isHarmless(change, func(key kv.Key) (exists, draining bool) {
		draining, exists = b.draining[key]
		return exists, draining
	})
	for _, op := range change.Ops {
		b.record(op)
	}
	return harmless
}

func markOf(c ephemeral.Change) kv.OwnerMark {
	return kv.OwnerMark{Incarnation: c.Incarnation, Seq: c.Seq}
}

// record applies an operation of this node to b.draining. The caller holds mu.
func (b *batches) record(op ephemeral.Op) {
	if op.Deleted {
		delete(b.draining, op.Key)
	} else if plan.IsInstance(op.Key) {
		b.draining[op.Key] = op.Draining
	}
}

// isHarmless reports whether all operations of a change can wait.
func isHarmless(change ephemeral.Change, before lookUp) bool {
	if change.From == 0 || change.Held > change.From { // a start or a restart of the owner
		return false
	}
	for _, op := range change.Ops {
		if !isDeployStep(op, before) && !upstream.IsHarmlessResult(op.Key, op.Value) {
			return false
		}
	}
	return true
}

// isDeployStep reports whether an operation adds an instance, drains one, or removes one that was draining. The owner of a drain waits
// for the gateways. The removal of any other instance may be a crash, and its other changes may report a failure.
func isDeployStep(op ephemeral.Op, before lookUp) bool {
	if !plan.IsInstance(op.Key) {
		return false
	}
	exists, draining := before(op.Key)
	if op.Deleted {
		return draining
	}
	return op.Draining || !exists
}
