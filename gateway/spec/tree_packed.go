package spec

import (
	"encoding/binary"
	"slices"
)

// places keeps the trees of a file's keys, to locate faults that are found later. They are stored as bytes, because a tree
// takes more memory than the route that it describes.
type places struct {
	packed  map[string]string
	sources []source
}

func packPlaces(trees map[string]*tree) places {
	p := places{packed: make(map[string]string, len(trees))}
	var b []byte
	for key, t := range trees {
		b = p.appendTree(b[:0], t)
		p.packed[key] = string(b)
	}
	return p
}

// tree returns a copy of a key's tree, or nil.
func (p *places) tree(key string) *tree {
	packed, ok := p.packed[key]
	if !ok {
		return nil
	}
	return (&unpacker{[]byte(packed), p.sources}).tree()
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
	size := u.number()
	text, u.rest = string(u.rest[:size]), u.rest[size:]
	return text, at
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
