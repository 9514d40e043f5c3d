package usage

import (
	"crypto/sha256"
	"encoding/binary"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"grapevine/internal/base/notify"
)

// Table has the counts of one limit. It is safe for concurrent use.
type Table struct {
	set    *Set
	id     uint64 // the same on all nodes
	origin uint32 // identifies this table's own counts. It is random, so a restart never continues an earlier count.
	spread uint64 // a random odd number, so that clients can't choose their shard
	rule   atomic.Pointer[rule]
	shards [shards]shard
}

type rule struct{ limit, window int64 } // requests, milliseconds

const (
	shardBits = 8
	shards    = 1 << shardBits
	// shardBytes limits the memory of a table to 60 MiB.
	shardBytes = 60 << 20 / shards
	// entryBytes is the memory of an entry without its counts, in a map that has just grown.
	entryBytes = 128
	// mostOrigins is the maximum number of counts of a caller: enough for 1,000 nodes and their restarts.
	mostOrigins = 2048
	// sweepEvery is the time in milliseconds after which a shard removes ended windows.
	sweepEvery = 10_000
)

type shard struct {
	mu      sync.Mutex // guards the other fields
	entries map[uint64]entry
	due     []uint64 // callers whose own count is to be reported
	bytes   int
	swept   int64
}

// entry is the current window of a caller. Times are in milliseconds of the Set's clock.
type entry struct {
	start    int64
	total    int64   // own, and the sum of others
	others   []count // of other nodes, and of this node's earlier processes
	own      uint32
	reported uint32 // the part of own that other nodes were told
	changed  uint32 // when total last grew; it may overflow
	due      bool   // the caller is in shard.due
}

type count struct{ origin, n uint32 }

func (e *entry) size() int { return entryBytes + 8*cap(e.others) }

// SetRule replaces the limit and its window. The counts are kept.
func (t *Table) SetRule(limit int, window time.Duration) {
	t.rule.Store(&rule{int64(limit), window.Milliseconds()})
}

// Key identifies a caller on all nodes. Names of different kinds are different callers. It is a part of a SHA-256
// hash, so it neither reveals the name nor lets a client find a name with another caller's key.
func (t *Table) Key(kind byte, name []byte) uint64 {
	var memory [160]byte
	text := append(binary.BigEndian.AppendUint64(memory[:0], t.id), kind)
	if len(name) > len(memory)-len(text) {
		long := sha256.Sum256(name)
		text[len(text)-1] = ^kind
		name = long[:]
	}
	sum := sha256.Sum256(append(text, name...))
	return binary.BigEndian.Uint64(sum[:])
}

func (t *Table) shardOf(key uint64) *shard { return &t.shards[key*t.spread>>(64-shardBits)] }

// Take counts a request of a caller, unless it exceeds the limit or peek is set. It returns how many more requests
// would be admitted, and the time until the window ends.
func (t *Table) Take(key uint64, at time.Time, peek bool) (ok bool, remaining int, reset time.Duration) {
	now := t.set.clock(at)
	r := t.rule.Load()
	s := t.shardOf(key)
	s.mu.Lock()
	defer s.mu.Unlock()
	e, known := s.entries[key]
	if !known || now-e.start >= r.window {
		e = entry{start: now, others: e.others[:0], due: e.due}
	}
	reset = time.Duration(min(e.start+r.window-now, r.window)) * time.Millisecond
	if e.total >= r.limit {
		return false, 0, reset
	}
	e.own++
	e.total++
	if !peek {
		if !known {
			s.makeRoom(entryBytes, now, r)
		}
		t.schedule(s, key, &e, now, r)
		s.entries[key] = e
		t.set.markUnsaved()
	}
	return true, int(r.limit - e.total), reset
}

const (
	// All nodes together keep at most 1/unnoticed of the rest of a limit to themselves.
	unnoticed = 50
	// A count is urgent if all nodes together may have used 1/urgentPart of the rest, and the caller's previous request
	// was at most busyWithin milliseconds ago.
	urgentPart = 4
	busyWithin = 1000
	// mostDue limits shard.due. A caller beyond it is reported with its next request.
	mostDue = 4096
)

// schedule decides when the other nodes learn of the request that was just added to e. They always learn of the first
// one, so that the window ends at the same time everywhere. The caller holds s.mu.
func (t *Table) schedule(s *shard, key uint64, e *entry, now int64, r *rule) {
	busy := e.total > 1 && int32(uint32(now)-e.changed) <= busyWithin
	e.changed = uint32(now)
	nodes := t.set.nodes.Load()
	hidden := int64(e.own-e.reported) * nodes
	rest := r.limit - e.total
	if nodes <= 1 || (e.total > 1 && hidden*unnoticed < rest) {
		return
	}
	if !e.due && len(s.due) < mostDue {
		e.due = true
		s.due = append(s.due, key)
		notify.Wake(t.set.due)
	}
	if busy && hidden*urgentPart >= rest {
		notify.Wake(t.set.urgent)
	}
}

// merge adds what another process knows about the window of a caller.
func (t *Table) merge(key uint64, start int64, counts []count, now int64) {
	r := t.rule.Load()
	s := t.shardOf(key)
	start = min(start, now)
	if start <= now-r.window {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	e, known := s.entries[key]
	if known {
		s.bytes -= e.size()
		delete(s.entries, key) // so that makeRoom doesn't remove it
	}
	// Nodes end a window at slightly different times. Windows that hardly overlap therefore follow each other.
	apart := r.window - min(r.window/10, 1000)
	switch {
	case !known || now-e.start >= r.window || start-e.start >= apart:
		e = entry{start: start, others: e.others[:0], due: e.due}
	case e.start-start >= apart:
		counts = nil
	default: // all requests of both windows were made within the earlier one
		e.start = min(e.start, start)
	}
	for _, c := range counts {
		if c.origin != t.origin && e.raise(c) {
			e.changed = uint32(now)
			t.set.unsaved.Store(true)
		}
	}
	s.makeRoom(e.size(), now, r)
	s.entries[key] = e
}

// raise sets the count of an origin, and reports whether it has grown.
func (e *entry) raise(c count) bool {
	for i, known := range e.others {
		if known.origin == c.origin {
			e.others[i].n = max(known.n, c.n)
			e.total += int64(e.others[i].n - known.n)
			return c.n > known.n
		}
	}
	if len(e.others) == mostOrigins {
		return false
	}
	e.others = append(e.others, c)
	e.total = e.total + int64(c.n)
	return true
}

// makeRoom accounts for an entry that is about to be added. If the shard is full, it forgets callers with few requests,
// so that a flood of new callers doesn't reset those near their limit. The caller holds s.mu.
func (s *shard) makeRoom(bytes int, now int64, r *rule) {
	if s.entries == nil {
		s.entries = map[uint64]entry{}
	}
	s.sweep(now, r)
	const sample = 8
	s.bytes += bytes
	for s.bytes > shardBytes && len(s.entries) > 0 {
		var least uint64
		var fewest entry
		seen := 0
		for key, e := range s.entries {
			if now-e.start >= r.window {
				e.total = 0
			}
			if seen == 0 || e.total < fewest.total {
				least, fewest = key, e
			}
			seen++
			if seen == sample {
				break
			}
		}
		s.bytes -= fewest.size()
		delete(s.entries, least)
	}
}

// sweep removes ended windows, at most once in sweepEvery. The caller holds s.mu.
func (s *shard) sweep(now int64, r *rule) {
	if now-s.swept < sweepEvery {
		return
	}
	s.swept = now
	before := len(s.entries)
	for key, e := range s.entries {
		if now-e.start >= r.window {
			s.bytes -= e.size()
			delete(s.entries, key)
		}
	}
	if len(s.entries) < before/4 { // a map never returns memory
		kept := make(map[uint64]entry, len(s.entries))
		maps.Copy(kept, s.entries)
		s.entries = kept
	}
}
