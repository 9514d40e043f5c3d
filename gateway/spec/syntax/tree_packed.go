package syntax

import (
	"bytes"
	"compress/flate"
	"encoding/binary"
	"io"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
)

// Positions keeps the trees of a file's keys, to locate faults that are found later. They are stored as bytes, because a tree
// takes more memory than the route that it describes.
type Positions struct {
	Packed  *packedBytes // for each key: its length, the key, and its tree
	starts  []uint32     // of each key in packed, sorted by key
	sources []Source
}

// PackPositions returns trees by key in a compact form.
func PackPositions(trees map[string]*Tree) Positions {
	p := Positions{starts: make([]uint32, 0, len(trees))}
	var b []byte
	for _, key := range slices.Sorted(maps.Keys(trees)) {
		p.starts = append(p.starts, uint32(len(b)))
		b = p.appendTree(append(binary.AppendUvarint(b, uint64(len(key))), key...), trees[key])
	}
	p.Packed = packBytes(b)
	return p
}

// packedBytes keeps many bytes compressed until they are first needed. For a valid file, that is usually never.
type packedBytes struct {
	data   []byte
	Size   int // before compression; 0 if data is not compressed
	expand sync.Once
	last   atomic.Pointer[keyedTree] // the tree that Positions.Tree has returned last, kept for the next call
}

func packBytes(data []byte) *packedBytes {
	if len(data) < 1<<20 {
		return &packedBytes{data: slices.Clone(data)}
	}
	var b bytes.Buffer
	w, _ := flate.NewWriter(&b, flate.BestSpeed) // with a valid level and a buffer, nothing fails
	_, _ = w.Write(data)
	_ = w.Close()
	return &packedBytes{data: slices.Clone(b.Bytes()), Size: len(data)}
}

func (s *packedBytes) bytes() []byte {
	s.expand.Do(func() {
		if s.Size > 0 {
			r := flate.NewReader(bytes.NewReader(s.data))
			s.data = make([]byte, s.Size)
			_, _ = io.ReadFull(r, s.data)
		}
	})
	return s.data
}

// at returns the key at a start, and an unpacker for its tree.
func (p *Positions) at(start uint32) (key []byte, u unpacker) {
	u = unpacker{p.Packed.bytes()[start:], p.sources}
	key = u.bytes()
	return key, u
}

// Find returns an unpacker for the tree of a key, if there is one.
func (p *Positions) Find(key string) (u unpacker, found bool) {
	i, found := slices.BinarySearchFunc(p.starts, []byte(key), func(start uint32, key []byte) int {
		other, _ := p.at(start)
		return bytes.Compare(other, key)
	})
	if found {
		_, u = p.at(p.starts[i])
	}
	return u, found
}

type keyedTree struct {
	key  string
	tree *Tree
}

// Tree returns a key's tree, or nil. The caller must not modify it. The last tree is kept, because callers ask for it
// again for each item of a long list.
func (p *Positions) Tree(key string) *Tree {
	u, found := p.Find(key)
	if !found {
		return nil
	}
	last := p.Packed.last.Load()
	if last == nil || last.key != key {
		last = &keyedTree{key, u.tree()}
		p.Packed.last.Store(last)
	}
	return last.tree
}

// Trees yields a copy of each tree.
func (p *Positions) Trees(yield func(*Tree) bool) {
	for _, start := range p.starts {
		if _, u := p.at(start); !yield(u.tree()) {
			return
		}
	}
}

func (p *Positions) appendTree(b []byte, t *Tree) []byte {
	b = p.appendText(append(b, byte(t.Kind)), t.Text, t.At)
	b = binary.AppendUvarint(b, uint64(len(t.Entries)))
	for _, e := range t.Entries {
		b = p.appendTree(p.appendText(b, e.Name, e.At), e.Value)
	}
	b = binary.AppendUvarint(b, uint64(len(t.Items)))
	for _, item := range t.Items {
		b = p.appendTree(b, item)
	}
	return b
}

func (p *Positions) appendText(b []byte, text string, at Position) []byte {
	if at.Number >= len(p.sources) {
		p.sources = slices.Grow(p.sources, at.Number+1)[:at.Number+1]
	}
	p.sources[at.Number] = at.Source
	for _, n := range [...]int{at.Number, at.Line, at.Column, at.AliasLine, len(text)} {
		b = binary.AppendUvarint(b, uint64(n))
	}
	return append(b, text...)
}

type unpacker struct {
	rest    []byte
	sources []Source
}

func (u *unpacker) number() int {
	n, size := binary.Uvarint(u.rest)
	u.rest = u.rest[size:]
	return int(n)
}

func (u *unpacker) text() (text string, at Position) {
	at = Position{u.sources[u.number()], u.number(), u.number(), u.number()}
	return string(u.bytes()), at
}

func (u *unpacker) bytes() (b []byte) {
	size := u.number()
	b, u.rest = u.rest[:size], u.rest[size:]
	return b
}

func (u *unpacker) tree() *Tree {
	t := &Tree{Kind: Kind(u.number())}
	t.Text, t.At = u.text()
	for range u.number() {
		name, at := u.text()
		t.Entries = append(t.Entries, Entry{name, at, u.tree()})
	}
	for range u.number() {
		t.Items = append(t.Items, u.tree())
	}
	return t
}
