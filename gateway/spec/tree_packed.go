package spec

import (
	"bytes"
	"compress/flate"
	"encoding/binary"
	"io"
	"maps"
	"slices"
	"sync"
)

// places keeps the trees of a file's keys, to locate faults that are found later. They are stored as bytes, because a tree
// takes more memory than the route that it describes.
type places struct {
	packed  *packedBytes // for each key: its length, the key, and its tree
	starts  []uint32     // of each key in packed, sorted by key
	sources []source
}

func packPlaces(trees map[string]*tree) places {
	p := places{starts: make([]uint32, 0, len(trees))}
	var b []byte
	for _, key := range slices.Sorted(maps.Keys(trees)) {
		p.starts = append(p.starts, uint32(len(b)))
		b = p.appendTree(append(binary.AppendUvarint(b, uint64(len(key))), key...), trees[key])
	}
	p.packed = packBytes(b)
	return p
}

// packedBytes keeps many bytes compressed until they are first needed. For a valid file, that is usually never.
type packedBytes struct {
	data   []byte
	size   int // before compression; 0 if data is not compressed
	expand sync.Once
}

func packBytes(data []byte) *packedBytes {
	if len(data) < 1<<20 {
		return &packedBytes{data: slices.Clone(data)}
	}
	var b bytes.Buffer
	w, _ := flate.NewWriter(&b, flate.BestSpeed) // with a valid level and a buffer, nothing fails
	_, _ = w.Write(data)
	_ = w.Close()
	return &packedBytes{data: slices.Clone(b.Bytes()), size: len(data)}
}

func (s *packedBytes) bytes() []byte {
	s.expand.Do(func() {
		if s.size > 0 {
			r := flate.NewReader(bytes.NewReader(s.data))
			s.data = make([]byte, s.size)
			_, _ = io.ReadFull(r, s.data)
		}
	})
	return s.data
}

// at returns the key at a start, and an unpacker for its tree.
func (p *places) at(start uint32) (key []byte, u unpacker) {
	u = unpacker{p.packed.bytes()[start:], p.sources}
	key = u.bytes()
	return key, u
}

// find returns an unpacker for the tree of a key, if there is one.
func (p *places) find(key string) (u unpacker, found bool) {
	i, found := slices.BinarySearchFunc(p.starts, []byte(key), func(start uint32, key []byte) int {
		other, _ := p.at(start)
		return bytes.Compare(other, key)
	})
	if found {
		_, u = p.at(p.starts[i])
	}
	return u, found
}

// tree returns a copy of a key's tree, or nil.
func (p *places) tree(key string) *tree {
	u, found := p.find(key)
	if !found {
		return nil
	}
	return u.tree()
}

// trees yields a copy of each tree.
func (p *places) trees(yield func(*tree) bool) {
	for _, start := range p.starts {
		if _, u := p.at(start); !yield(u.tree()) {
			return
		}
	}
}

func (p *places) appendTree(b []byte, t *tree) []byte {
	b = p.appendText(append(b, byte(t.kind)), t.text, t.at)
	b = binary.AppendUvarint(b, uint64(len(t.entries)))
	for _, e := range t.entries {
		b = p.appendTree(p.appendText(b, e.name, e.at), e.value)
	}
	b = binary.AppendUvarint(b, uint64(len(t.items)))
	for _, item := range t.items {
		b = p.appendTree(b, item)
	}
	return b
}

func (p *places) appendText(b []byte, text string, at place) []byte {
	if at.number >= len(p.sources) {
		p.sources = slices.Grow(p.sources, at.number+1)[:at.number+1]
	}
	p.sources[at.number] = at.source
	for _, n := range [...]int{at.number, at.line, at.column, len(text)} {
		b = binary.AppendUvarint(b, uint64(n))
	}
	return append(b, text...)
}

type unpacker struct {
	rest    []byte
	sources []source
}

func (u *unpacker) number() int {
	n, size := binary.Uvarint(u.rest)
	u.rest = u.rest[size:]
	return int(n)
}

func (u *unpacker) text() (text string, at place) {
	at = place{u.sources[u.number()], u.number(), u.number()}
	return string(u.bytes()), at
}

func (u *unpacker) bytes() (b []byte) {
	size := u.number()
	b, u.rest = u.rest[:size], u.rest[size:]
	return b
}

func (u *unpacker) tree() *tree {
	t := &tree{kind: kind(u.number())}
	t.text, t.at = u.text()
	for range u.number() {
		name, at := u.text()
		t.entries = append(t.entries, entry{name, at, u.tree()})
	}
	for range u.number() {
		t.items = append(t.items, u.tree())
	}
	return t
}
