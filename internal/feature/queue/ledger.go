package queue

import (
	"cmp"
	"container/list"
	"hash/fnv"
	"io"
	"math"
	"time"
)

// Destination identifies an address on all nodes. It is never 0.
type Destination uint64

// DestinationAt returns the Destination of an address.
func DestinationAt(address string) Destination {
	hash := fnv.New64a()
	_, _ = io.WriteString(hash, address) // never fails
	return Destination(hash.Sum64() | 1)
}

// claim is what a request holds and what it waits for. A slot is a place within the limit of the whole cluster. Each
// claim has its own limits, so that an owner needs no configuration, and no node can raise the limits of another.
type claim struct {
	Slot bool        `json:"slot,omitempty"`
	At   Destination `json:"at,omitempty"`
	// The request receives the slot and one of the destinations together. It prefers the first.
	WantsSlot bool          `json:"wantsSlot,omitempty"`
	Wants     []Destination `json:"wants,omitempty"`

	MaxSlots int `json:"maxSlots,omitempty"`
	MaxAt    int `json:"maxAt,omitempty"`
}

func (c *claim) waits() bool { return c.WantsSlot || len(c.Wants) > 0 }

// granted returns the claim after its wait has ended at a destination, which is 0 if it has wanted none.
func (c *claim) granted(at Destination) claim { return claim{Slot: c.Slot || c.WantsSlot, At: at} }

// entry is a claim in a ledger.
type entry struct {
	claim
	since   time.Time // determines its position among those that wait
	onGrant func()
	waiting *list.Element
}

// ledger counts the places of one cluster, and passes them to the entries that have waited longest. After each call, no
// entry waits for a place that is free. The zero value is ready for use. It is not safe for concurrent use.
type ledger struct {
	paused  bool // it only counts
	divisor int  // of all limits; 0 is like 1
	slots   int
	at      map[Destination]int
	waiting list.List // of *entry, the oldest first
}

// set replaces the claim of an entry. An entry with the zero claim is not in the ledger.
func (l *ledger) set(e *entry, c claim) {
	before, ceiling := e.claim, l.ceiling()
	l.replace(e, c)
	var freed claim
	freed.Slot = before.Slot && !c.Slot
	if before.At != c.At {
		freed.At = before.At
	}
	for next := l.waiting.Front(); next != nil && !l.paused && (freed.Slot || freed.At != 0); {
		older := next.Value.(*entry)
		next = next.Next()
		tookSlot := older.WantsSlot
		if l.grant(older) {
			freed.Slot = freed.Slot && !tookSlot
			if older.At == freed.At {
				freed.At = 0
			}
		}
	}
	if e.waiting != nil {
		l.grant(e)
	}
	if l.ceiling() != ceiling {
		l.dispatch()
	}
}

type limits struct{ slots, at int }

// ceiling returns the limits of the oldest entry that waits, which hold for all others too. Nodes have different limits
// during a canary, and those with higher ones would otherwise take every place.
func (l *ledger) ceiling() limits {
	ceiling := limits{math.MaxInt, math.MaxInt}
	if oldest := l.waiting.Front(); oldest != nil {
		e := oldest.Value.(*entry)
		ceiling = limits{cmp.Or(e.MaxSlots, ceiling.slots), cmp.Or(e.MaxAt, ceiling.at)}
	}
	return ceiling
}

// dispatch grants all that is possible. It must be called after paused or divisor was changed.
func (l *ledger) dispatch() {
	for next := l.waiting.Front(); next != nil && !l.paused; {
		e := next.Value.(*entry)
		next = next.Next()
		l.grant(e)
	}
}

// grant ends the wait of an entry, if there are places for it.
func (l *ledger) grant(e *entry) bool {
	ceiling := l.ceiling()
	if l.paused || e.WantsSlot && l.slots >= l.share(min(e.MaxSlots, ceiling.slots)) {
		return false
	}
	var free Destination
	for _, d := range e.Wants {
		if l.at[d] < l.share(min(e.MaxAt, ceiling.at)) {
			free = d
			break
		}
	}
	if free == 0 && len(e.Wants) > 0 {
		return false
	}
	l.replace(e, e.granted(free))
	e.onGrant()
	return true
}

// share returns this ledger's part of a limit, at least 1.
func (l *ledger) share(limit int) int { return max(1, limit/max(1, l.divisor)) }

func (l *ledger) replace(e *entry, c claim) {
	l.count(e.claim, -1)
	l.count(c, 1)
	e.claim = c
	switch {
	case !c.waits() && e.waiting != nil:
		l.waiting.Remove(e.waiting)
		e.waiting = nil
	case c.waits() && e.waiting == nil:
		e.waiting = l.insert(e)
	}
}

func (l *ledger) insert(e *entry) *list.Element {
	for before := l.waiting.Back(); before != nil; before = before.Prev() {
		if !before.Value.(*entry).since.After(e.since) {
			return l.waiting.InsertAfter(e, before)
		}
	}
	return l.waiting.PushFront(e)
}

func (l *ledger) count(c claim, n int) {
	if c.Slot {
		l.slots += n
	}
	if c.At == 0 {
		return
	}
	if l.at == nil {
		l.at = map[Destination]int{}
	}
	l.at[c.At] += n
	if l.at[c.At] == 0 {
		delete(l.at, c.At)
	}
}
