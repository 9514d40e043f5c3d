package usage

import (
	"crypto/sha256"
	"encoding/binary"
	"maps"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"
)

// Set has the tables of a node. It is safe for concurrent use.
type Set struct {
	sharing
	tables atomic.Pointer[map[uint64]*Table] // by id; immutable. mu guards changes.
	// Quotas are exchanged and saved separately, because they must never be forgotten.
	Quotas *Quotas
}

// NewSet returns a Set without tables.
func NewSet() *Set {
	s := &Set{Quotas: NewQuotas()}
	s.init(s, "rate limits")
	s.tables.Store(&map[uint64]*Table{})
	return s
}

func (s *Set) tableIDs() []uint64 { return slices.Collect(maps.Keys(*s.tables.Load())) }

func (s *Set) isEmpty() bool {
	for _, t := range *s.tables.Load() {
		for i := range t.shards {
			shard := &t.shards[i]
			shard.mu.Lock()
			entries := len(shard.entries)
			shard.mu.Unlock()
			if entries > 0 {
				return false
			}
		}
	}
	return true
}

// Open returns the table with a name and sets its rule. Tables with the same name count together on all nodes.
func (s *Set) Open(name string, limit int, window time.Duration) *Table {
	sum := sha256.Sum256([]byte(name))
	id := binary.BigEndian.Uint64(sum[:])
	s.mu.Lock()
	defer s.mu.Unlock()
	if t := (*s.tables.Load())[id]; t != nil {
		t.SetRule(limit, window)
		return t
	}
	t := &Table{set: s, id: id, origin: rand.Uint32(), spread: rand.Uint64() | 1}
	tables := maps.Clone(*s.tables.Load())
	t.SetRule(limit, window)
	tables[id] = t
	s.tables.Store(&tables)
	for _, p := range s.peers.Of { // their earlier reports for this table were ignored
		s.markStale(p)
	}
	s.changed.Notify()
	return t
}

// Close removes the table from its Set. It still counts, but only for this node. t may be nil.
func (t *Table) Close() {
	if t == nil {
		return
	}
	s := t.set
	s.mu.Lock()
	defer s.mu.Unlock()
	if tables := maps.Clone(*s.tables.Load()); tables[t.id] == t {
		delete(tables, t.id)
		s.tables.Store(&tables)
		s.unsaved.Store(true)
		s.changed.Notify()
	}
}
