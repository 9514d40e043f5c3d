package spec

import "sync"

// treeBuffer is reusable memory for the parse tree of a small value. Without it, parse trees would make up most of
// the garbage when an agent loads a large table. If the buffer is nil or full, its methods allocate memory.
type treeBuffer struct {
	nodes                  [32]tree
	entries                [4][8]entry
	usedNodes, usedEntries int
}

var treeBuffers = sync.Pool{New: func() any { return new(treeBuffer) }}

// node returns a copy of t.
func (b *treeBuffer) node(t tree) *tree {
	if b == nil || b.usedNodes == len(b.nodes) {
		return new(t)
	}
	b.nodes[b.usedNodes] = t
	b.usedNodes++
	return &b.nodes[b.usedNodes-1]
}

// entryList returns an empty list with room for some entries.
func (b *treeBuffer) entryList() []entry {
	if b == nil || b.usedEntries == len(b.entries) {
		return make([]entry, 0, 4)
	}
	b.usedEntries++
	return b.entries[b.usedEntries-1][:0]
}

// release returns the buffer to the pool. Its tree must not be used after that.
func (b *treeBuffer) release() {
	clear(b.nodes[:b.usedNodes]) // they may contain secrets
	clear(b.entries[:b.usedEntries])
	b.usedNodes, b.usedEntries = 0, 0
	treeBuffers.Put(b)
}
