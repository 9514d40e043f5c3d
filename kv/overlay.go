package kv

import (
	"cmp"
	"slices"
)

// Overlay contains values that a reader uses in place of the values in the store. It is immutable. A nil Overlay is empty.
type Overlay struct{ effects []Effect }

// NewOverlay returns an overlay that puts and deletes operators' keys. It keeps effects.
func NewOverlay(effects []Effect) *Overlay {
	slices.SortFunc(effects, func(a, b Effect) int { return cmp.Compare(a.Entry.Key, b.Entry.Key) })
	return &Overlay{effects}
}

// Has reports whether the overlay puts or deletes a key.
func (o *Overlay) Has(key Key) bool {
	if o == nil {
		return false
	}
	_, found := slices.BinarySearchFunc(o.effects, key, func(e Effect, key Key) int { return cmp.Compare(e.Entry.Key, key) })
	return found
}

// Keys returns the keys that the overlay puts or deletes, sorted.
func (o *Overlay) Keys() []Key {
	if o == nil {
		return nil
	}
	return Commit{Effects: o.effects}.keys()
}

// With returns v with the values of an overlay. v must have none. The head stays the same, but Is and ChangedSince tell
// the two views apart.
func (v View) With(o *Overlay) View {
	if o == nil {
		return v
	}
	keys := v.keys.edit()
	for i := range o.effects {
		if effect := &o.effects[i]; effect.Deleted {
			keys.delete(effect.Entry.Key)
		} else {
			keys.set(&effect.Entry)
		}
	}
	v.keys, v.overlay = keys.done(), o
	return v
}

// Overlay returns the argument of With, or nil.
func (v View) Overlay() *Overlay { return v.overlay }
