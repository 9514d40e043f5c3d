package index

import (
	"iter"

	"grapevine/internal/base/btree"
)

// Map is a persistent map, sorted by key. A changed map shares its unchanged parts with the original, so a
// change costs O(log n). The zero Map is empty.
type Map[T any] struct {
	tree btree.Tree[entry]
}

// entry is not generic, because each package that can see a Map would compile the tree again for each T.
type entry struct {
	key   string
	value any
}

func (e entry) SortKey() string { return e.key }

// Get returns the value of key, or the zero value if there is none.
func (x Map[T]) Get(key string) (value T) {
	e, _ := x.tree.Get(key)
	value, _ = e.value.(T)
	return value
}

// Len returns the number of keys.
func (x Map[T]) Len() int { return x.tree.Len() }

// Under yields the entries whose keys have a prefix, in order.
func (x Map[T]) Under(prefix string) iter.Seq2[string, T] {
	return func(yield func(string, T) bool) {
		for e := range x.tree.WithPrefix(prefix) {
			value, _ := e.value.(T) // fails only for a nil interface
			if !yield(e.key, value) {
				return
			}
		}
	}
}

// Edit is a series of changes to a Map. Get, Len and Under include the changes so far. A loop over Under must not
// change the map.
type Edit[T any] struct {
	Map[T]
	editor *btree.Editor
}

// Edit begins a series of changes. x itself does not change.
func (x Map[T]) Edit() *Edit[T] { return &Edit[T]{x, new(btree.Editor)} }

// Set sets the value of key.
func (e *Edit[T]) Set(key string, value T) { e.tree.Set(e.editor, entry{key, value}) }

// Del removes key.
func (e *Edit[T]) Del(key string) { e.tree.Delete(e.editor, key) }

// Now returns the map with the changes so far. Later changes don't affect it.
func (e *Edit[T]) Now() Map[T] {
	e.editor = new(btree.Editor)
	return e.Map
}
