package syntax

import "sync"

// TreeBuffer is reusable memory for the parse tree of a small value. Without it, parse trees would make up most of
// the garbage when an agent loads a large table. If the buffer is nil or full, its methods allocate memory.
type TreeBuffer struct {
	nodes                  [32]Tree
	entries                [4][8]Entry
	usedNodes, usedEntries int
}

// TreeBuffers has values of type *TreeBuffer. Release returns them.
var TreeBuffers = sync.Pool{New: func() any { return new(TreeBuffer) }}

// node returns a copy of t.
func (b *TreeBuffer) node(t Tree) *Tree {
	if b == nil || b.usedNodes == len(b.nodes) {
		return new(t)
	}
	b.nodes[b.usedNodes] = t
	b.usedNodes++
	return &b.nodes[b.usedNodes-1]
}

// entryList returns an empty list with room for some entries.
func (b *TreeBuffer) entryList() []Entry {
	if b == nil || b.usedEntries == len(b.entries) {
		return make([]Entry, 0, 4)
	}
	b.usedEntries++
	return b.entries[b.usedEntries-1][:0]
}

// Release returns the buffer to the pool. Its tree must not be used after that.
func (b *TreeBuffer) Release() {
	clear(b.nodes[:b.usedNodes]) // they may contain secrets
	clear(b.entries[:b.usedEntries])
	b.usedNodes, b.usedEntries = 0, 0
	TreeBuffers.Put(b)
}
