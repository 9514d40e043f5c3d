// Package btree implements a persistent B+ tree. A changed copy of a tree shares all unchanged nodes with the original.
//
// Most operations are functions rather than methods, to save build time: see docs/design/layout.md#build-time.
package btree

import (
	"iter"
	"sort"
	"strings"
)

// Item is an element of a tree. Its key must not change.
type Item interface{ SortKey() string }

// Tree holds items sorted by key. The zero value is empty.
type Tree[T Item] struct {
	root *node[T] // nil if the tree is empty
	len  int
}

// width is the largest number of items of a leaf, and of children of a branch.
const width = 32

// node is a leaf if it has no children.
type node[T Item] struct {
	editor *Editor // created the node, and may change it
	items  []T
	// children[i] contains the keys from lows[i] up to, but not including, lows[i+1]. lows[0] is not used.
	children []*node[T]
	lows     []string
}

// find returns the position of a key in a leaf, or the position to insert it at, and whether it exists.
func (n *node[T]) find(key string) (int, bool) {
	// With strings.Compare, callers would allocate the keys that they concatenate.
	i := sort.Search(len(n.items), func(i int) bool { return n.items[i].SortKey() >= key })
	return i, i < len(n.items) && n.items[i].SortKey() == key
}

// child returns the position of the child whose range includes the key.
func (n *node[T]) child(key string) int {
	// When keys are added in order, most searches end in the first or the last child.
	if last := len(n.lows) - 1; last == 0 || key >= n.lows[last] {
		return last
	} else if key < n.lows[1] {
		return 0
	}
	return sort.Search(len(n.lows)-1, func(i int) bool { return n.lows[i+1] > key })
}

// Len returns the number of items.
func (t Tree[T]) Len() int { return t.len }

// Get returns the item with this key, or the zero value and false.
func (t Tree[T]) Get(key string) (item T, found bool) {
	n := t.root
	if n == nil {
		return item, false
	}
	for n.children != nil {
		n = n.children[n.child(key)]
	}
	if i, there := n.find(key); there {
		return n.items[i], true
	}
	return item, false
}

// WithPrefix yields the items whose keys begin with prefix, in order.
func WithPrefix[T Item](t Tree[T], prefix string) iter.Seq[T] {
	return func(yield func(T) bool) {
		cursor := From(t, prefix)
		for item, ok := cursor.Next(); ok && strings.HasPrefix(item.SortKey(), prefix); item, ok = cursor.Next() {
			if !yield(item) {
				return
			}
		}
	}
}

// Cursor is a position in a tree.
type Cursor[T Item] struct {
	root *node[T]
	rest []T // of the current leaf
	// high is where the range of the next leaf begins. It is empty at the last leaf.
	high string
}

// From returns a cursor at the first item whose key is at least key.
func From[T Item](t Tree[T], key string) Cursor[T] {
	c, n := Cursor[T]{root: t.root}, t.root
	if n == nil {
		return c
	}
	for n.children != nil {
		i := n.child(key)
		if i+1 < len(n.lows) {
			c.high = n.lows[i+1]
		}
		n = n.children[i]
	}
	i, _ := n.find(key)
	c.rest = n.items[i:]
	return c
}

// Next returns the item at the cursor, and advances the cursor. At the end, it returns the zero value and false.
func (c *Cursor[T]) Next() (item T, ok bool) {
	for len(c.rest) == 0 {
		if c.high == "" {
			return item, false
		}
		*c = From(Tree[T]{root: c.root}, c.high)
	}
	item, c.rest = c.rest[0], c.rest[1:]
	return item, true
}
