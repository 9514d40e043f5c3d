package kv

import (
	"fmt"
	"iter"
)

// View is the state of the operators' keys at one revision, and of the ephemeral keys as this node saw them at
// that moment. It is immutable, sorted by key, safe for concurrent use, and never expires. A change creates
// another View that shares everything unchanged. The zero View is empty. A past view has no ephemeral keys.
type View struct {
	head  Head
	keys  tree  // the operators' keys
	trail trail // which of them the latest commits have changed
	own   owned // the ephemeral keys

	overlay *Overlay // the values that With has put in place of the stored values, or nil
}

// Head returns the view's position in the operators' history.
func (v View) Head() Head { return v.head }

// Rev returns the revision of the operators' keys. It is the zero Rev in the zero View.
func (v View) Rev() Rev { return v.head.Rev }

// Len returns the number of operators' keys.
func (v View) Len() int { return v.keys.entries.Len() }

// Size returns roughly how many bytes of memory the operators' keys take: the length of all keys, values,
// authors and messages, plus EntryOverhead for each entry. Stores at the same revision return the same size.
func (v View) Size() int64 { return v.keys.size }

// LenOwned returns the number of ephemeral keys.
func (v View) LenOwned() int { return v.own.keys.entries.Len() }

// Is reports whether two views of one store show the same state, including the ephemeral keys.
func (v View) Is(other View) bool {
	return v.head == other.head && v.own.mark == other.own.mark && v.overlay == other.overlay
}

// Get returns the entry of a key, if it exists.
func (v View) Get(key Key) (Entry, bool) {
	entry := v.find(key)
	if entry == nil {
		entry = v.own.keys.get(key)
	}
	if entry == nil {
		return Entry{}, false
	}
	return *entry, true
}

// Under yields the operators' and the ephemeral entries under prefix, sorted by key. The function Under defines which keys these are.
func (v View) Under(prefix string) iter.Seq[Entry] {
	return func(yield func(Entry) bool) {
		own, operators := v.own.keys.under(prefix), v.keys.under(prefix)
		ahead := own()
		for entry := operators(); entry != nil; entry = operators() {
			for ; ahead != nil && ahead.Key < entry.Key; ahead = own() {
				if !yield(*ahead) {
					return
				}
			}
			if !yield(*entry) {
				return
			}
		}
		for ; ahead != nil; ahead = own() {
			if !yield(*ahead) {
				return
			}
		}
	}
}

// Apply returns the view after c. It returns ErrOldEpoch, ErrNewEpoch, ErrGap, ErrDiverged or ErrDamaged if c
// does not follow v, a *KeyError if its effects are invalid, and a *LimitError if something in it is too large.
func (v View) Apply(c Commit) (View, error) {
	if err := v.follows(c); err != nil {
		return View{}, err
	}
	if err := c.check(); err != nil {
		return View{}, fmt.Errorf("revision %s: %w", c.Rev, err)
	}
	keys := v.keys.edit()
	for _, effect := range c.Effects {
		if effect.Deleted {
			keys.delete(effect.Entry.Key)
			continue
		}
		entry := c.entry(effect)
		keys.set(&entry)
	}
	return View{head: c.Head(v.head.EpochID), keys: keys.done(), trail: v.trail.extend(c.Prev, c.keys()), own: v.own, overlay: v.overlay}, nil
}

// follows returns an error unless c can be applied to v.
func (v View) follows(c Commit) error {
	switch {
	case c.Rev.Epoch < v.head.Rev.Epoch:
		return fmt.Errorf("revision %s after %s: %w", c.Rev, v.head.Rev, ErrOldEpoch)
	case c.Rev.Epoch > v.head.Rev.Epoch:
		return fmt.Errorf("revision %s after %s: %w", c.Rev, v.head.Rev, ErrNewEpoch)
	case c.Rev != v.head.Rev.Next():
		return fmt.Errorf("revision %s after %s: %w", c.Rev, v.head.Rev, ErrGap)
	// Check the content first, because the other fields of a damaged commit mean nothing.
	case c.Hash != c.hash():
		return fmt.Errorf("revision %s: %w %x", c.Rev, ErrDamaged, c.Hash[:8])
	case c.Prev != v.head.Hash:
		return fmt.Errorf("revision %s: %w: it follows hash %x, but this store has %x", c.Rev, ErrDiverged, c.Prev[:8], v.head.Hash[:8])
	}
	return nil
}

// find returns the entry of an operators' key, or nil.
func (v View) find(key Key) *Entry { return v.keys.get(key) }
