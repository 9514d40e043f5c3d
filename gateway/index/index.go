package index

import (
	"iter"

	"grapevine/internal/base/btree"
)

// Map is a persistent map, sorted by key. A changed map shares its unchanged parts with the original, so a
// change costs O(log n). The zero Map is empty.
type Map[T any] struct {
	tree btree.Tree[entry[T]]
}

type entry[T any] struct {
	value T // first, because a last field without a size is padded
	key   string
}

func (e entry[T]) SortKey() string { return e.key }

// Get returns the value of key, or the zero value if there is none.
func (x Map[T]) Get(key string) (value T) {
	e, _ := x.tree.Get(key)
	return e.value
}

// Len returns the number of keys.
func (x Map[T]) Len() int { return x.tree.Len() }

// Under yields the entries whose keys have a prefix, in order.
func (x Map[T]) Under(prefix string) iter.Seq2[string, T] {
	return func(yield func(string, T) bool) {
		for e := range x.tree.WithPrefix(prefix) {
			if !yield(e.key, e.value) {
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
func (e *Edit[T]) Set(key string, value T) { e.tree.Set(e.editor, entry[T]{value, key}) }

// Del removes key.
func (e *Edit[T]) Del(key string) { e.tree.Delete(e.editor, key) }

// Now returns the map with the changes so far. Later changes don't affect it.
func (e *Edit[T]) Now() Map[T] {
	e.editor = new(btree.Editor)
	return e.Map
}
