package btree

import "slices"

// Editor identifies a series of changes by its address. The changes modify the nodes that the same editor has created,
// and copy all others. So a copy of a Tree is immutable if all later changes use a new Editor.
type Editor struct{ _ byte } // it has a size, so that no two have the same address

// writable replaces a node with a copy, unless the node was created by e.
func writable[T Item](e *Editor, at **node[T]) *node[T] {
	n := *at
	if n.editor != e {
		n = &node[T]{e, slices.Clone(n.items), slices.Clone(n.children), slices.Clone(n.lows)}
		*at = n
	}
	return n
}

// Set adds an item. If its key exists, Set replaces the old item and returns it. Otherwise it returns the zero value.
func Set[T Item](t *Tree[T], e *Editor, item T) (old T) {
	if t.root == nil {
		t.root = &node[T]{editor: e}
	}
	old, right, low := insert(t, e, &t.root, item)
	if right != nil {
		t.root = &node[T]{editor: e, children: []*node[T]{t.root, right}, lows: []string{"", low}}
	}
	return old
}

// insert puts an item into a node. If the node becomes too wide, it is split: right is the new node with the
// upper part, whose lowest key is low.
func insert[T Item](t *Tree[T], e *Editor, at **node[T], item T) (old T, right *node[T], low string) {
	n := writable(e, at)
	if n.children == nil {
		i, there := n.find(item.SortKey())
		if there {
			old, n.items[i] = n.items[i], item
			return old, nil, ""
		}
		t.len++
		var items []T
		n.items, items = insertOrSplit(n.items, i, item)
		if items == nil {
			return old, nil, ""
		}
		return old, &node[T]{editor: e, items: items}, items[0].SortKey()
	}
	i := n.child(item.SortKey())
	old, right, low = insert(t, e, &n.children[i], item)
	if right == nil {
		return old, nil, ""
	}
	upper := &node[T]{editor: e}
	n.children, upper.children = insertOrSplit(n.children, i+1, right)
	n.lows, upper.lows = insertOrSplit(n.lows, i+1, low)
	if upper.lows == nil {
		return old, nil, ""
	}
	return old, upper, upper.lows[0]
}

// insertOrSplit inserts v at position i. If the list is full, it is divided in the middle; otherwise right is nil.
// After an insert at the end, the next one will probably be at the end, too. Then only v goes to the right, so that
// the left node stays full.
func insertOrSplit[V any](list []V, i int, v V) (left, right []V) {
	if i == width {
		return list, []V{v}
	}
	list = slices.Insert(list, i, v)
	if len(list) <= width {
		return list, nil
	}
	return slices.Clone(list[:width/2]), slices.Clone(list[width/2:])
}

// Delete removes the item with this key and returns it, or the zero value if there is none.
func Delete[T Item](t *Tree[T], e *Editor, key string) (old T) {
	old, found := t.Get(key)
	if !found {
		return old
	}
	remove(e, &t.root, key)
	for len(t.root.children) == 1 {
		t.root = t.root.children[0]
	}
	t.len--
	if t.len == 0 {
		t.root = nil
	}
	return old
}

// remove deletes the item of an existing key, and the nodes that become empty.
func remove[T Item](e *Editor, at **node[T], key string) {
	n := writable(e, at)
	if n.children == nil {
		i, _ := n.find(key)
		n.items = slices.Delete(n.items, i, i+1)
		return
	}
	i := n.child(key)
	remove(e, &n.children[i], key)
	if child := n.children[i]; len(child.items) == 0 && len(child.children) == 0 {
		n.children, n.lows = slices.Delete(n.children, i, i+1), slices.Delete(n.lows, i, i+1)
	}
}
