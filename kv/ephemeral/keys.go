package ephemeral

import (
	"fmt"
	"iter"
	"maps"
	mathrand "math/rand/v2"
	"slices"
	"sync"

	"grapevine/internal/base/notify"
	"grapevine/kv/keypath"
)

// This file applies the changes of owners, and decides which value of a key this node shows to the readers of its store. An owner is
// a node that writes ephemeral keys, and its log is what this node knows of these keys. Several owners can claim the same key, for
// example when an instance has announced itself to two nodes; winner selects one of them.
//
// An owner is purged when its keys are removed for good. Only its mark then remains, so that old changes can't bring the keys back.

// Disk stores named values durably. kv.Store implements it, and describes the methods.
type Disk interface {
	Local(name string) ([]byte, bool)
	LocalUnder(prefix string) iter.Seq2[string, []byte]
	SetLocals(values map[string][]byte) error
}

// Keys holds the ephemeral keys of all owners, and selects the entry that this node shows for each key.
type Keys struct {
	disk    Disk
	publish func(iter.Seq[Entry]) // receives the entries of keys that may have changed; passed to Open
	keeping sync.Mutex            // held while KeepOwned runs

	mu           sync.Mutex // guards the fields below
	owners       map[OwnerID]*ownerLog
	states       map[OwnerID]State   // set by SetOwner
	claimants    map[Key][]*ownerLog // for each key, the logs of the owners that have a value for it
	purgedOwners []OwnerID           // purged owners, oldest first
	sum          uint64              // the XOR of the digests of all owners, which OwnerDigest returns
	bytes        int                 // total size of the keys of other nodes
	refused      uint64              // changes rejected because a limit was reached
	draw         func() uint64       // returns random numbers
	// maxBytes is MaxBytes, except in tests.
	maxBytes int
	changed  notify.Signal // fires when sum changes
	// nodes fires when an owner appears, restarts, is purged, returns, or changes its key gateway/nodes/OWNER.
	nodes notify.Signal
	part  *Change // a change of which only some parts have arrived
	own   *Own    // the writer of this node's keys; nil until Keys.Own is called
	// prefersOwn selects the values of this node that it shows even if another owner wins their key. PreferOwn sets it.
	prefersOwn func(key Key, own []byte, winner OwnerID) bool
	// describe tells which entries of a key are copies of each other, and how they rank. RankCopies sets it.
	describe func(Entry) (subject string, rank int)

	// dirty holds the names of the values on disk that the next call of KeepOwned must write or delete.
	dirty map[string]bool
}

// Open loads the stored keys, and publishes them as orphaned. publish is called with the current entries of keys
// that may have changed, and never concurrently. An entry without an owner means that its key is not shown. The
// error is a *RecordError.
func Open(disk Disk, publish func(iter.Seq[Entry])) (*Keys, error) {
	k := &Keys{
		disk: disk, publish: publish, owners: map[OwnerID]*ownerLog{}, states: map[OwnerID]State{}, claimants: map[Key][]*ownerLog{},
		draw: mathrand.Uint64, maxBytes: MaxBytes, dirty: map[string]bool{},
	}
	return k, k.load()
}

// register adds the log of an owner to k.owners, unless it is there already. It returns false if there are too many owners.
func (k *Keys) register(l *ownerLog) bool {
	if k.owners[l.owner] == l {
		return true
	}
	if len(k.owners) >= MaxOwners && !k.forgetOldestPurged() {
		return false
	}
	l.state = k.states[l.owner]
	k.owners[l.owner] = l
	return true
}

// forgetOldestPurged forgets the owner that was purged first, and reports whether there was one. If another node still
// has the owner's keys, this node will accept them like the keys of an unknown owner.
func (k *Keys) forgetOldestPurged() bool {
	for len(k.purgedOwners) > 0 {
		owner := k.purgedOwners[0]
		k.purgedOwners = k.purgedOwners[1:]
		if l := k.owners[owner]; l != nil && l.purged {
			delete(k.owners, owner)
			k.dirty[ownerName(owner)] = true
			return true
		}
	}
	return false
}

// apply applies a change from another node, or one part of it. taken reports whether it changed anything. gap reports whether it was
// skipped because earlier changes or parts are missing. The caller holds mu.
func (k *Keys) apply(c Change) (taken, gap bool, err error) {
	if k.isSelf(c.Owner) {
		k.own.noteForeign(c.mark())
		return false, false, nil
	}
	l := k.owners[c.Owner]
	if l == nil {
		l = newOwnerLog(c.Owner)
	}
	if !l.accepts(c.mark()) {
		return false, false, nil
	}
	if c.From > 0 && (l.purged || c.Incarnation != l.mark.Incarnation || c.From > l.mark.Seq) {
		return false, true, nil
	}
	if c.After > 0 || c.More {
		whole, wait, err := k.assemble(c)
		if whole == nil {
			return false, wait, err
		}
		c = *whole
	}
	keys, bytes := l.sizeAfter(c)
	if keys > MaxKeys {
		return false, false, &keypath.LimitError{What: fmt.Sprintf("the number of keys of owner %s", c.Owner), Got: keys, Max: MaxKeys}
	}
	if bytes > l.bytes && k.bytes-l.bytes+bytes > k.maxBytes || !k.register(l) {
		k.refused++ // no error, because neither the owner nor the sender is at fault
		return false, false, nil
	}
	k.change(l, func() []Key {
		if l.purged || c.From == 0 {
			l.purged = false
			return l.replace(c)
		}
		return l.extend(c)
	})
	return true, false, nil
}

// accepts reports whether a change that ends at mark is new to the log. After a purge, an active owner's current
// mark is accepted again, because the owner may not have changed anything since.
func (l *ownerLog) accepts(mark Mark) bool {
	order := mark.Compare(l.mark)
	return order > 0 || order == 0 && l.purged && l.state == Active
}

// assemble collects the parts of a change. It returns the whole change after the last part, and nil before. gap
// reports whether a part is missing.
func (k *Keys) assemble(c Change) (whole *Change, gap bool, err error) {
	if c.After == 0 {
		first := c
		k.part = &first
		return nil, false, nil
	}
	w := k.part
	if w == nil || w.Owner != c.Owner || w.mark() != c.mark() || w.From != c.From || len(w.Ops) == 0 || w.Ops[len(w.Ops)-1].Seq != c.After {
		return nil, true, nil
	}
	w.Ops = append(slices.Clip(w.Ops), c.Ops...)
	if len(w.Ops) > MaxKeys+keptDeletes {
		k.part = nil
		return nil, false, w.check()
	}
	if c.More {
		return nil, false, nil
	}
	k.part = nil
	w.More = false
	return w, false, nil
}

// change calls f, which modifies the log l and returns the affected keys. It then updates the digest, the sizes and the index of
// claimants, publishes the entries of these keys, and notifies those who wait for changes. The caller holds mu.
func (k *Keys) change(l *ownerLog, f func() []Key) {
	k.sum ^= l.digest()
	before, wasRestarting := l.bytes, l.restartSeq > 0
	incarnation, purged := l.mark.Incarnation, l.purged
	touched := f()
	if !k.isSelf(l.owner) {
		k.bytes += l.bytes - before
	}
	k.sum ^= l.digest()
	k.indexClaims(l, touched)
	if wasRestarting != (l.restartSeq > 0) { // another owner may now win each of its keys
		touched = slices.AppendSeq(slices.Clip(touched), maps.Keys(l.live))
	}
	k.expose(touched)
	k.markDirty(l.owner, touched)
	if incarnation != l.mark.Incarnation || purged != l.purged || slices.Contains(touched, Key("gateway/nodes/"+l.owner)) {
		k.nodes.Notify()
	}
	k.changed.Notify()
}

// indexClaims updates k.claimants for keys that changed in the log.
func (k *Keys) indexClaims(l *ownerLog, keys []Key) {
	for _, key := range keys {
		claimants := k.claimants[key]
		i := slices.Index(claimants, l)
		switch there := l.live[key] != nil; {
		case there && i < 0:
			k.claimants[key] = append(slices.Clip(claimants), l)
		case !there && i >= 0 && len(claimants) == 1:
			delete(k.claimants, key)
		case !there && i >= 0:
			k.claimants[key] = slices.Delete(slices.Clone(claimants), i, i+1)
		}
	}
}

// expose publishes the current entries of the keys.
func (k *Keys) expose(keys []Key) {
	k.publish(func(yield func(Entry) bool) {
		for _, key := range keys {
			entry := Entry{Key: key}
			if l := k.winner(key); l != nil {
				entry = l.entry(key)
			}
			if !yield(entry) {
				return
			}
		}
	})
}

// entry returns the owner's entry for a key, which must be in l.live.
func (l *ownerLog) entry(key Key) Entry {
	c := l.live[key]
	return Entry{key, c.value, Ownership{Owner: l.owner, Mark: c.mark, Draining: c.draining, Orphaned: l.state != Active}}
}

// winner returns the log whose value is shown for a key, or nil. Active owners take precedence over orphaned ones.
// Next, an owner that has announced a restart loses, because its instance may have moved to the other owner.
// Otherwise, the highest incarnation wins, and then the highest id. No clocks are compared, so all nodes that agree on
// the owners' states show the same entries.
//
// A read-only owner chooses its own incarnation, and can report others as dead. It therefore loses to every other kind of
// owner, and to an equal one whose key arrived first.
func (k *Keys) winner(key Key) (best *ownerLog) {
	var own *ownerLog
	for _, l := range k.claimants[key] {
		if l.state.shown() && (l.state == Active || !l.live[key].silent) && (best == nil || l.beats(best)) {
			best = l
		}
		if k.isSelf(l.owner) {
			own = l
		}
	}
	best = k.bestCopy(key, best)
	hasLost := own != nil && best != nil && own != best
	if hasLost && k.prefersOwn != nil && k.prefersOwn(key, own.live[key].value, best.owner) {
		return own
	}
	return best
}

// PreferOwn selects the values of this node that it shows even if another owner wins their key. It is for values that
// are useless on other hosts. Call it before this node writes a key. selects must not call the methods of k.
func (k *Keys) PreferOwn(selects func(key Key, own []byte, winner OwnerID) bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.prefersOwn = selects
}

// beats reports whether the value of l is shown rather than the value of other, by the order that winner describes.
func (l *ownerLog) beats(other *ownerLog) bool {
	switch {
	case l.mark.ReadOnly() != other.mark.ReadOnly():
		return other.mark.ReadOnly()
	case l.state != other.state:
		return l.state == Active
	case (l.restartSeq > 0) != (other.restartSeq > 0):
		return l.restartSeq == 0
	case l.mark.ReadOnly():
		return false
	case l.mark.Incarnation != other.mark.Incarnation:
		return l.mark.Incarnation > other.mark.Incarnation
	}
	return l.owner > other.owner
}
