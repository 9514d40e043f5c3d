package ephemeral

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"maps"
	"slices"
	"sort"

	"grapevine/kv/codec"
)

// ownerLog is what this node knows of one owner: its current keys, and enough of its recent operations to send other nodes
// what they lack. Keys.mu guards it.
//
// Its content (mark, restartSeq, live) depends only on the owner and the mark: a change is applied completely or not
// at all, and results in the owner's own state at that mark. So two nodes with the same mark have the same
// state, regardless of how they received it.
type ownerLog struct {
	owner      OwnerID
	mark       Mark           // the owner's last change that the log contains
	restartSeq uint64         // the Seq at which the owner announced a restart, or 0
	live       map[Key]*claim // the owner's current keys
	bytes      int            // total claim.size of live
	// claims and deletes are sorted by seq. A claim that is no longer in live is stale. Stale claims are removed
	// when there are many.
	claims  []*claim
	deletes []ownerDelete
	// base is the Seq up to which deletes are no longer remembered. A node whose mark is before it must get all keys.
	base uint64

	state State // whether this node considers the owner alive, and shows its keys
	// purged means that the keys were removed. Only the mark is left, and changes up to it are ignored.
	purged bool
}

// claim is an owner's value of a key. It is immutable except for silent.
type claim struct {
	owner    OwnerID
	mark     Mark
	key      Key
	value    []byte
	draining bool
	// silent hides the key until its owner is active again, because the address in it did not respond.
	silent bool
}

// size returns the approximate memory of a claim.
func (c *claim) size() int { return sizeOwned(c.key, c.value) }

func sizeOwned(key Key, value []byte) int {
	const claimOverhead = 256 // an estimate for the maps, lists and views that contain it
	return claimOverhead + len(key) + len(value)
}

// ownerDelete records that an owner has deleted a key in its change number seq.
type ownerDelete struct {
	seq uint64
	key Key
}

func newOwnerLog(owner OwnerID) *ownerLog {
	return &ownerLog{owner: owner, live: map[Key]*claim{}}
}

// do applies an operation and returns the new claim, or nil for a delete.
func (l *ownerLog) do(op Op) *claim {
	if c := l.live[op.Key]; c != nil {
		l.bytes -= c.size()
	}
	if op.Deleted {
		delete(l.live, op.Key)
		l.rememberDelete(ownerDelete{op.Seq, op.Key})
		return nil
	}
	c := &claim{owner: l.owner, mark: Mark{l.mark.Incarnation, op.Seq}, key: op.Key, value: op.Value, draining: op.Draining}
	l.live[op.Key] = c
	l.bytes += c.size()
	l.claims = append(l.claims, c)
	if len(l.claims) > 2*len(l.live)+64 {
		l.claims = slices.DeleteFunc(l.claims, func(c *claim) bool { return l.live[c.key] != c })
	}
	return c
}

// rememberDelete appends d to l.deletes, and forgets the oldest deletes beyond keptDeletes.
func (l *ownerLog) rememberDelete(d ownerDelete) {
	l.deletes = append(l.deletes, d)
	if extra := len(l.deletes) - keptDeletes; extra > 0 {
		l.base = l.deletes[extra-1].seq
		l.deletes = slices.Delete(l.deletes, 0, extra)
	}
}

// empty removes the log's keys, its deletes and an announced restart. Its mark stays.
func (l *ownerLog) empty() {
	l.live, l.bytes = map[Key]*claim{}, 0
	l.claims, l.deletes = nil, nil
	l.restartSeq = 0
}

// replace replaces the log's content with a change that begins at 0. It returns the old and the new keys.
func (l *ownerLog) replace(c Change) (touched []Key) {
	old := l.live
	l.empty()
	l.mark, l.restartSeq = Mark{Incarnation: c.Incarnation}, c.Held
	for _, op := range c.Ops { // contains deletes if these are the owner's first operations, not a list of its keys
		l.do(op)
		touched = append(touched, op.Key)
	}
	l.mark.Seq, l.base, l.deletes = c.Seq, c.Seq, nil
	return slices.AppendSeq(touched, maps.Keys(old))
}

// extend applies the operations of a change that are new to the log. It returns their keys.
func (l *ownerLog) extend(c Change) (touched []Key) {
	for _, op := range c.Ops {
		if op.Seq > l.mark.Seq {
			l.do(op)
			touched = append(touched, op.Key)
		}
	}
	l.mark.Seq, l.restartSeq = c.Seq, c.Held
	return touched
}

// sizeAfter returns the number of keys and bytes that the log would have after a change.
func (l *ownerLog) sizeAfter(c Change) (keys, bytes int) {
	there := map[Key]int{} // sizes after the change, 0 for deleted keys
	if c.From > 0 {
		keys, bytes = len(l.live), l.bytes
	}
	for _, op := range c.Ops {
		if c.From > 0 && op.Seq <= l.mark.Seq {
			continue
		}
		was, known := there[op.Key]
		if live := l.live[op.Key]; !known && c.From > 0 && live != nil {
			was = live.size()
		}
		now := 0
		if !op.Deleted {
			now = sizeOwned(op.Key, op.Value)
		}
		switch there[op.Key] = now; {
		case was > 0 && now == 0:
			keys--
		case was == 0 && now > 0:
			keys++
		}
		bytes += now - was
	}
	return keys, bytes
}

// since returns one change that brings another node from mark to the log's state, or nil if there is nothing to send. If mark
// belongs to an earlier incarnation or is before l.base, the change lists all keys.
func (l *ownerLog) since(mark Mark) *Change {
	if !l.maySend() || mark.Compare(l.mark) >= 0 {
		return nil
	}
	c := &Change{Owner: l.owner, Incarnation: l.mark.Incarnation, Seq: l.mark.Seq, Held: l.restartSeq}
	if mark.Incarnation == l.mark.Incarnation && mark.Seq >= l.base {
		c.From = mark.Seq
	}
	from := sort.Search(len(l.claims), func(i int) bool { return l.claims[i].mark.Seq > c.From })
	for _, claim := range l.claims[from:] {
		if l.live[claim.key] == claim {
			c.Ops = append(c.Ops, Op{Seq: claim.mark.Seq, Key: claim.key, Value: claim.value, Draining: claim.draining})
		}
	}
	if c.From == 0 {
		return c
	}
	from = sort.Search(len(l.deletes), func(i int) bool { return l.deletes[i].seq > c.From })
	for _, d := range l.deletes[from:] {
		if l.live[d.key] == nil {
			c.Ops = append(c.Ops, Op{Seq: d.seq, Key: d.key, Deleted: true})
		}
	}
	slices.SortFunc(c.Ops, func(a, b Op) int { return cmp.Compare(a.Seq, b.Seq) })
	return c
}

// maySend reports whether the log may be sent to other nodes. A purged log must not be sent. This node's own log must
// not be sent before Own.Begin.
func (l *ownerLog) maySend() bool { return !l.purged && l.mark.Incarnation > 0 }

// digest returns a hash of the owner and its mark, or 0 if the log may not be sent to other nodes.
func (l *ownerLog) digest() uint64 {
	if !l.maySend() {
		return 0
	}
	var e codec.Encoder
	e.Str(string(l.owner))
	e.U64(l.mark.Incarnation)
	e.U64(l.mark.Seq)
	sum := sha256.Sum256(e.Buf)
	return binary.BigEndian.Uint64(sum[:8])
}
