package usage

import (
	"crypto/sha256"
	"encoding/binary"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"grapevine/internal/base/notify"
	"grapevine/internal/peer"
)

// Set has the tables of a node. It is safe for concurrent use.
type Set struct {
	began   time.Time
	tables  atomic.Pointer[map[uint64]*Table] // by id; immutable
	changed notify.Signal                     // a table was added or removed
	nodes   atomic.Int64                      // living nodes, including this one; 0 while Exchange doesn't run
	unsaved atomic.Bool

	// due and urgent wake the reports, and stale wakes the repairs.
	due, urgent, stale chan struct{}

	// mu guards changes of tables, and peers.
	mu    sync.Mutex
	peers peer.Senders[receiver]
}

// NewSet returns a Set without tables.
func NewSet() *Set {
	s := &Set{began: time.Now(), due: make(chan struct{}, 1), urgent: make(chan struct{}, 1), stale: make(chan struct{}, 1)}
	s.tables.Store(&map[uint64]*Table{})
	return s
}

// clock returns the milliseconds since the Set was created. Nodes need not agree on the time of day.
func (s *Set) clock(at time.Time) int64 { return at.Sub(s.began).Milliseconds() }

func (s *Set) now() int64 { return s.clock(time.Now()) }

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
	t, tables := newTable(s, id), maps.Clone(*s.tables.Load())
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
