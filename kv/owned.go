package kv

import (
	"bytes"
	"crypto/rand"
	"encoding/binary"
	"iter"
	"maps"
	"slices"

	"grapevine/internal/base/xslices"
	"grapevine/kv/ephemeral"
)

// owned is the part of a view that holds the ephemeral keys, each of which is owned by one node. These keys have no revisions. A mark
// identifies their state instead: it has the type Hash, but consists of random bytes and a counter of the changes.
type owned struct {
	keys  tree
	trail trail // which keys the latest changes have touched
	mark  Hash  // all zero before the first change
}

// after returns the next state of the ephemeral keys. moved contains the keys that have changed.
func (o owned) after(keys *treeEdit, moved []Key) owned {
	return owned{keys: keys.done(), trail: o.trail.extend(o.mark, xslices.Distinct(moved)), mark: o.mark.next()}
}

// originBytes is the length of the random beginning of a mark.
const originBytes = 16

// next returns the mark of the next state. A mark consists of random bytes, which stay the same until the store
// is closed, and a number that each change increases.
func (h Hash) next() Hash {
	if h == (Hash{}) {
		rand.Read(h[:originBytes]) // never returns an error: it ends the process instead
	}
	binary.BigEndian.PutUint64(h[originBytes:], h.number()+1)
	return h
}

// number returns the counter of a mark.
func (h Hash) number() uint64 { return binary.BigEndian.Uint64(h[originBytes:]) }

// HasOwned reports whether a view's ephemeral keys are at least as new as the ephemeral keys of another view of the same store.
func (v View) HasOwned(other View) bool {
	ours, theirs := v.own.mark, other.own.mark
	return theirs == (Hash{}) || bytes.Equal(ours[:originBytes], theirs[:originBytes]) && ours.number() >= theirs.number()
}

// publishOwned applies changed ephemeral entries to the view that readers see. An entry without an owner deletes its key. Package
// ephemeral calls it after each change.
func (s *Store) publishOwned(shown iter.Seq[ephemeral.Entry]) {
	own := s.View().own
	keys, moved := own.keys.edit(), []Key(nil)
	for e := range shown {
		old := keys.get(e.Key)
		switch {
		case old == nil && e.Owner == "", old != nil && *old.Own == e.Ownership:
			continue
		case e.Owner == "":
			keys.delete(e.Key)
		default:
			keys.set(ownedEntry(e, old, Rev{Rev: own.mark.number() + 1}))
		}
		moved = append(moved, e.Key)
	}
	if len(moved) == 0 {
		return
	}
	own = own.after(keys, moved)
	s.swap(func(now *state) *state {
		both := *now
		both.view.own, both.changed = own, make(chan struct{})
		return &both
	})
}

// ownedEntry returns the entry that replaces old, which may be nil.
func ownedEntry(e ephemeral.Entry, old *Entry, rev Rev) *Entry {
	entry := &Entry{Key: e.Key, Value: e.Value, CreateRev: rev, ModRev: rev, Version: 1, By: string(e.Owner), Own: &e.Ownership}
	if old != nil {
		entry.CreateRev, entry.Version = old.CreateRev, old.Version+1
	}
	return entry
}

// ownedEvents returns the changes of ephemeral keys since the watcher's last call. These keys have no revisions:
// the watcher compares the last state that it saw with the current one, so it may miss intermediate states, but
// never the final one. A watcher that resumes from a revision gets all current keys, and the remembered deletes.
func (w *Watcher) ownedEvents(now owned) []Event {
	before, resumed := w.owned, w.resumed
	if before.mark == now.mark && !resumed {
		return nil
	}
	w.owned, w.resumed = now, false
	keys, known := now.trail.since(before.mark, now.mark)
	if resumed || !known {
		keys = allOf(before, now)
	}
	var events []Event
	for _, key := range keys {
		if !Under(w.prefix, key) {
			continue
		}
		old, entry := before.keys.get(key), now.keys.get(key)
		switch {
		case entry == nil && (old != nil || resumed):
			events = append(events, Event{Type: EventDelete, Entry: now.deleted(key, old)})
		case entry != nil && entry != old:
			events = append(events, Event{Entry: *entry})
		}
	}
	return events
}

// allOf returns the keys of both states and all remembered changes, sorted.
func allOf(before, now owned) []Key {
	keys := map[Key]bool{}
	for _, o := range [...]owned{before, now} {
		next := o.keys.from("")
		for entry := next(); entry != nil; entry = next() {
			keys[entry.Key] = true
		}
	}
	for _, last := range [...]*change{now.trail.recent, now.trail.older} {
		for c := last; c != nil; c = c.previous {
			for _, key := range c.keys {
				keys[key] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(keys))
}

// deleted returns the entry for the event of a deleted key.
func (o owned) deleted(key Key, old *Entry) Entry {
	entry := Entry{Key: key, ModRev: Rev{Rev: o.mark.number()}}
	if old != nil {
		entry.By = old.By
		own := *old.Own
		entry.Own = &own
	}
	return entry
}
