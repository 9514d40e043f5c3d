package kv

import (
	"strings"

	"grapevine/internal/base/btree"
)

// tree holds entries sorted by key. It is immutable: an edit creates another tree, which shares all unchanged
// nodes. The zero value is empty.
//
// It is a B+ tree. It takes about 16 bytes of memory for each entry, where a radix tree takes 300.
type tree struct {
	entries btree.Tree[treeItem]
	size    int64 // roughly the bytes of memory that the entries take
}

type treeItem struct{ *Entry }

func (i treeItem) SortKey() string { return string(i.Key) }

func (t tree) get(key Key) *Entry {
	item, _ := t.entries.Get(string(key))
	return item.Entry
}

// from returns an iterator: each call returns the next entry, beginning with the first whose key is at least
// key, and nil after the last one.
func (t tree) from(key Key) func() *Entry {
	cursor := btree.From(t.entries, string(key))
	return func() *Entry {
		item, _ := cursor.Next()
		return item.Entry
	}
}

// under returns an iterator over the entries under prefix: each call returns the next entry, and nil after the last. The prefix "a/b"
// includes the keys "a/b" and "a/b/c", but not "a/b-c".
func (t tree) under(prefix string) func() *Entry {
	below := prefix
	var first *Entry
	if prefix != "" && !strings.HasSuffix(prefix, "/") {
		// Siblings such as "a/b-c" come before what is below "a/b".
		first, below = t.get(Key(prefix)), prefix+"/"
	}
	next := t.from(Key(below))
	return func() *Entry {
		if entry := first; entry != nil {
			first = nil
			return entry
		}
		entry := next()
		if entry == nil || !strings.HasPrefix(string(entry.Key), below) {
			next = func() *Entry { return nil }
			return nil
		}
		return entry
	}
}

// treeEdit is a private copy of a tree that can be changed.
type treeEdit struct {
	tree
	editor *btree.Editor
}

func (t tree) edit() *treeEdit { return &treeEdit{t, new(btree.Editor)} }

// done returns the tree with all changes so far. Later changes of the edit don't affect it.
func (e *treeEdit) done() tree {
	e.editor = new(btree.Editor)
	return e.tree
}

// set adds an entry. If its key exists, set replaces the old entry and returns it.
func (e *treeEdit) set(entry *Entry) (old *Entry) {
	old = btree.Set(&e.entries, e.editor, treeItem{entry}).Entry
	if old != nil {
		e.size -= old.size()
	}
	e.size += entry.size()
	return old
}

// delete removes the entry of a key and returns it, nil if there is none.
func (e *treeEdit) delete(key Key) (old *Entry) {
	old = btree.Delete(&e.entries, e.editor, string(key)).Entry
	if old != nil {
		e.size -= old.size()
	}
	return old
}
