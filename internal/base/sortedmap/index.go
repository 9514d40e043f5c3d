package sortedmap

import (
	"iter"

	"grapevine/internal/base/btree"
)

// Map is a persistent map, sorted by key. A changed map shares its unchanged parts with the original, so a
// change costs O(log n). The zero Map is empty.
type Map[T any] struct {
	tree tree
}

// Get returns the value of key, or the zero value if there is none.
func (x Map[T]) Get(key string) (value T) {
	value, _ = get(x.tree, key).(T)
	return value
}

// Len returns the number of keys.
func (x Map[T]) Len() int { return x.tree.Len() }

// Under yields the entries whose keys have a prefix, in order.
func (x Map[T]) Under(prefix string) iter.Seq2[string, T] {
	return func(yield func(string, T) bool) {
		visit(x.tree, prefix, func(e entry) bool {
			value, _ := e.value.(T) // fails only for a nil interface
			return yield(e.key, value)
		})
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
func (e *Edit[T]) Set(key string, value T) { set(&e.tree, e.editor, entry{key, value}) }

// Del removes key.
func (e *Edit[T]) Del(key string) { del(&e.tree, e.editor, key) }

// Now returns the map with the changes so far. Later changes don't affect it.
func (e *Edit[T]) Now() Map[T] {
	e.editor = new(btree.Editor)
	return e.Map
}

// The rest is neither generic nor inlined. Otherwise, each package that can see a Map would compile it again for each T.

type tree = btree.Tree[entry]

type entry struct {
	key   string
	value any
}

func (e entry) SortKey() string { return e.key }

//go:noinline
func get(t tree, key string) any {
	e, _ := t.Get(key)
	return e.value
}

//go:noinline
func visit(t tree, prefix string, yield func(entry) bool) { btree.WithPrefix(t, prefix)(yield) }

//go:noinline
func set(t *tree, editor *btree.Editor, e entry) { btree.Set(t, editor, e) }

//go:noinline
func del(t *tree, editor *btree.Editor, key string) { btree.Delete(t, editor, key) }
