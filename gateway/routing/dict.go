package routing

import (
	"hash/maphash"
	"math/bits"
	"slices"
)

// This file has the hash table in which a Trie looks up hosts, path segments and the prefixes of regular expressions. The table is
// persistent: a change returns a new table that shares the unchanged parts, so requests can keep reading the old table.
//
// Every value in a table contains candidates, and each candidate has a rank, its precedence as a number: the lower rank wins. The
// table keeps track of the lowest rank in it. A search that has already found a match uses this to skip the parts of the Trie that
// can't contain a better match.

// branch is a hash table, or a part of one: a tree with 16 slots per level, in which each level uses the next 4 bits of the hash. A
// change copies the few branches on its path, and a lookup reads one slot per level. A nil *branch is an empty table.
//
// Keys are not stored. Values with the same hash overwrite each other, so callers must check whether a found value belongs to their
// key.
type branch[T ranked] struct {
	slots []slot[T] // only the slots in use, because most branches on the last level have just two
	used  uint16    // has a bit for each slot in use
	least rank      // the lowest rank of all values in and below this branch
	edit  *edit     // the edit that created the branch, and may change it in place
}

// ranked is implemented by the values of a table.
type ranked interface {
	comparable
	lowest() rank // returns the lowest rank of the value's candidates, or lastRank for the zero value
}

// slot holds a value, or the branch for all hashes with the same bits so far.
type slot[T ranked] struct {
	hash  uint64
	value T
	below *branch[T]
}

func (s *slot[T]) lowest() rank {
	if s.below != nil {
		return s.below.least
	}
	return s.value.lowest()
}

// edit identifies a series of changes by its address. Nodes that the current edit has created are not shared with readers yet, so they
// are changed in place. The byte gives each edit a distinct address.
type edit struct{ _ byte }

// levelBits is the number of hash bits that select the slot on each level, beginning with the lowest.
const levelBits = 4

var seed = maphash.MakeSeed()

// hashOf is a variable so that tests can force collisions.
var hashOf = func(key []byte) uint64 { return maphash.Bytes(seed, key) }

// prefixHash returns a hash of a text that ignores ASCII case. A search computes it for all prefixes of a path in one pass.
func prefixHash(text string) (hash uint64) {
	for i := range len(text) {
		hash = extendHash(hash, text[i])
	}
	return hash
}

// extendHash returns the prefixHash of a text followed by the byte b, given the hash of the text. It is a step of FNV-1a.
func extendHash(hash uint64, b byte) uint64 { return (hash ^ uint64(b|0x20)) * 1099511628211 }

// find locates the slot that the lowest levelBits of hash select. It returns the index that the slot has or would have in b.slots, and
// the slot's bit in b.used.
func (b *branch[T]) find(hash uint64) (i int, bit uint16) {
	bit = 1 << (hash % (1 << levelBits))
	return bits.OnesCount16(b.used & (bit - 1)), bit
}

// get returns the value for hash, or the zero value.
func (b *branch[T]) get(hash uint64) (value T) {
	for rest := hash; b != nil; rest >>= levelBits {
		i, bit := b.find(rest)
		if b.used&bit == 0 {
			break
		}
		s := &b.slots[i]
		if b = s.below; b == nil && s.hash == hash {
			return s.value
		}
	}
	return value
}

// each visits all values.
func (b *branch[T]) each(visit func(T)) {
	for i := 0; b != nil && i < len(b.slots); i++ {
		if s := &b.slots[i]; s.below != nil {
			s.below.each(visit)
		} else {
			visit(s.value)
		}
	}
}

// setValue returns a table with value for hash. value must not be zero.
func setValue[T ranked](b *branch[T], e *edit, hash uint64, value T) *branch[T] {
	return putSlot(b, e, 0, slot[T]{hash: hash, value: value})
}

// putSlot stores s in or below b, and returns the changed branch. shift is the number of hash bits used by the levels above.
func putSlot[T ranked](b *branch[T], e *edit, shift int, s slot[T]) *branch[T] {
	b = writableBranch(b, e)
	i, bit := b.find(s.hash >> shift)
	if b.used&bit == 0 {
		b.slots, b.used = slices.Insert(b.slots, i, s), b.used|bit
	}
	at := &b.slots[i]
	switch {
	case at.below != nil:
		at.below = putSlot(at.below, e, shift+levelBits, s)
	case at.hash == s.hash:
		*at = s
	default:
		below := &branch[T]{slots: make([]slot[T], 0, 2), least: lastRank, edit: e}
		below = putSlot(below, e, shift+levelBits, *at)
		*at = slot[T]{below: putSlot(below, e, shift+levelBits, s)}
	}
	if least := at.lowest(); least <= b.least { // the usual case, which needs no look at the other slots
		b.least = least
	} else {
		b.updateLeast()
	}
	return b
}

// deleteValue returns the table without the value for hash, or nil if no value remains.
func deleteValue[T ranked](b *branch[T], e *edit, hash uint64) *branch[T] {
	return removeSlot(b, e, 0, hash)
}

// removeSlot implements deleteValue for one level. shift is the number of hash bits used by the levels above.
func removeSlot[T ranked](b *branch[T], e *edit, shift int, hash uint64) *branch[T] {
	if b == nil {
		return nil
	}
	i, bit := b.find(hash >> shift)
	if b.used&bit == 0 || b.slots[i].below == nil && b.slots[i].hash != hash {
		return b
	}
	b = writableBranch(b, e)
	at := &b.slots[i]
	at.below = removeSlot(at.below, e, shift+levelBits, hash)
	if at.below == nil {
		b.slots, b.used = slices.Delete(b.slots, i, i+1), b.used&^bit
	}
	if b.used == 0 {
		return nil
	}
	b.updateLeast()
	return b
}

// writableBranch returns the branch itself if this edit created it, or else a copy.
func writableBranch[T ranked](b *branch[T], e *edit) *branch[T] {
	switch {
	case b == nil:
		return &branch[T]{least: lastRank, edit: e}
	case b.edit == e:
		return b
	default:
		now := *b
		now.slots, now.edit = slices.Clone(b.slots), e
		return &now
	}
}

func (b *branch[T]) updateLeast() {
	b.least = lastRank
	for i := range b.slots {
		b.least = min(b.least, b.slots[i].lowest())
	}
}

func (b *branch[T]) lowest() rank {
	if b == nil {
		return lastRank
	}
	return b.least
}
