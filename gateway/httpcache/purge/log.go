package purge

import (
	"crypto/rand"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"grapevine/internal/base/clock"
	"grapevine/kv/keyscope"
)

const (
	// retention is how long nodes remember that a process has made purges. A cache must not use a response for longer
	// than MaxAge without validation. The difference is for clocks.
	retention = MaxAge + 24*time.Hour
	MaxAge    = 30 * 24 * time.Hour
	// maxOrigins and maxRecordBytes keep a Message below the limit for calls between nodes, even if JSON escapes all of it.
	maxOrigins     = 4096
	maxRecordBytes = 512 << 10
	recordOverhead = 64
	// maxOriginBytes is the maximum length of an origin from another node.
	maxOriginBytes = 64
)

// Message tells another node which purges this one has applied. It is a format on the wire.
type Message struct {
	// Heads has an element for each process that has made purges.
	Heads map[string]Head `json:"heads,omitempty"`
	// Complete means that Records are all that the sender has of the purges which the receiver lacks.
	Complete bool     `json:"complete,omitempty"`
	Records  []Record `json:"records,omitempty"`
}

// Head is the latest purge of a process. Its purges have the numbers from 1.
type Head struct {
	Seq uint64    `json:"seq"`
	At  time.Time `json:"at"`
}

// Record is a purge and its number.
type Record struct {
	Origin string `json:"origin"`
	Seq    uint64 `json:"seq"`
	Purge
	// Routes carries Purge.Only.
	Routes keyscope.Routes `json:"routes,omitempty"`
}

// purge returns the purge with its routes.
func (r Record) purge() Purge {
	p := r.Purge
	p.Only = r.Routes
	return p
}

func (r Record) size() int { return r.Purge.size() + len(r.Routes) }

// Log has the purges that a node has applied. It is safe for concurrent use.
type Log struct {
	origin string
	apply  func(Purge)
	made   atomic.Uint64 // purges of this process
	stored *storedHeads  // nil: the heads are only in memory
	clock  *clock.Clock  // nil: this node's own

	// mu guards the fields below. It is held during apply, so that a purge is in effect when heads shows it.
	mu      sync.Mutex
	heads   map[string]Head
	records []Record  // the latest ones, oldest first
	bytes   int       // of records
	madeAt  time.Time // of the latest purge of this process, with a monotonic reading
}

// NewLog returns an empty log. It calls apply once for each purge, and with the zero Purge if some are lost.
func NewLog(apply func(Purge)) *Log {
	return &Log{origin: rand.Text(), apply: apply, heads: map[string]Head{}}
}

// UseClock makes the log date purges by the cluster's time. Call it before the log is used.
func (l *Log) UseClock(c *clock.Clock) { l.clock = c }

// add applies a purge of this process, and returns its number.
func (l *Log) add(p Purge) uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.madeAt = time.Now()
	l.record(Record{Origin: l.origin, Seq: l.made.Load() + 1, Purge: p, Routes: p.Only}, l.clock.Now())
	l.forget()
	return l.made.Add(1)
}

func (l *Log) record(r Record, at time.Time) {
	l.apply(r.purge())
	l.heads[r.Origin] = Head{r.Seq, at}
	l.records, l.bytes = append(l.records, r), l.bytes+r.size()+recordOverhead
	for l.bytes > maxRecordBytes {
		l.records, l.bytes = l.records[1:], l.bytes-l.records[0].size()-recordOverhead
	}
}

// Answer applies the purges in another node's message, and returns those that the node lacks.
func (l *Log) Answer(m Message) Message {
	defer l.save() // after the unlock
	l.mu.Lock()
	defer l.mu.Unlock()
	if m.Complete {
		l.merge(m)
	}
	answer := Message{Heads: maps.Clone(l.heads), Complete: true}
	for _, r := range l.records {
		if _, known := l.heads[r.Origin]; known && r.Seq > m.Heads[r.Origin].Seq {
			answer.Records = append(answer.Records, r)
		}
	}
	return answer
}

func (l *Log) merge(m Message) {
	horizon := l.forget()
	m.Heads = maps.Clone(m.Heads)
	maps.DeleteFunc(m.Heads, func(origin string, _ Head) bool { return len(origin) > maxOriginBytes })
	for _, r := range m.Records {
		head := m.Heads[r.Origin]
		if r.Seq == l.heads[r.Origin].Seq+1 && r.Seq <= head.Seq && head.At.After(horizon) && r.purge().Check() == nil {
			l.record(r, head.At)
		}
	}
	lost := false
	for origin, head := range m.Heads {
		if head.Seq > l.heads[origin].Seq && head.At.After(horizon) {
			l.heads[origin], lost = head, true
		}
	}
	if lost {
		l.apply(Purge{})
	}
	l.forget()
}

// forget removes the heads that are too old or too many. Others with a time up to horizon would be removed at once.
func (l *Log) forget() (horizon time.Time) {
	now := l.clock.Now()
	// Other nodes ignore a purge whose date is far behind, so the date follows a correction of the clock.
	if own, there := l.heads[l.origin]; there {
		own.At = now.Add(-time.Since(l.madeAt))
		l.heads[l.origin] = own
	}
	horizon = now.Add(-retention)
	maps.DeleteFunc(l.heads, func(_ string, h Head) bool { return !h.At.After(horizon) })
	for len(l.heads) >= maxOrigins {
		oldest := ""
		for origin, h := range l.heads {
			if oldest == "" || h.At.Before(l.heads[oldest].At) {
				oldest = origin
			}
		}
		if len(l.heads) == maxOrigins {
			return l.heads[oldest].At.Add(-1)
		}
		delete(l.heads, oldest)
	}
	return horizon
}

func (l *Log) cloneHeads() map[string]Head {
	l.mu.Lock()
	defer l.mu.Unlock()
	return maps.Clone(l.heads)
}

// sync exchanges purges with another node, in one call, or in two if the node lacks some.
func (l *Log) sync(call func(Message) (Message, error)) error {
	own := Message{Heads: l.cloneHeads()}
	theirs, err := call(own)
	if err != nil {
		return err
	}
	own = l.Answer(theirs)
	for origin, head := range own.Heads {
		if head.Seq > theirs.Heads[origin].Seq {
			_, err = call(own)
			break
		}
	}
	return err
}
