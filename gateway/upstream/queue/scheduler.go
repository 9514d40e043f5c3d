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

// state is what a request holds and what it waits for. A slot is one request's share of the limit of the whole cluster. Each
// request has its own limits, so that an owner needs no configuration, and no node can raise the limits of another.
type state struct {
	Slot bool        `json:"slot,omitempty"`
	At   Destination `json:"at,omitempty"`
	// The request receives the slot and one of the destinations together. It prefers the first.
	WantsSlot bool          `json:"wantsSlot,omitempty"`
	Wants     []Destination `json:"wants,omitempty"`

	MaxSlots int `json:"maxSlots,omitempty"`
	MaxAt    int `json:"maxAt,omitempty"`
}

func (st *state) waits() bool { return st.WantsSlot || len(st.Wants) > 0 }

// granted returns the state after its wait has ended at a destination, which is 0 if it has wanted none.
func (st *state) granted(at Destination) state { return state{Slot: st.Slot || st.WantsSlot, At: at} }

// scheduled is a request in a scheduler.
type scheduled struct {
	state
	since   time.Time // determines its position among those that wait
	onGrant func()
	waiting *list.Element
}

// scheduler counts the places of one cluster, and passes them to the requests that have waited longest. After each call, no
// request waits for a slot that is free. The zero value is ready for use. It is not safe for concurrent use.
type scheduler struct {
	paused  bool // it only counts
	divisor int  // of all limits; 0 is like 1
	slots   int
	at      map[Destination]int
	waiting list.List // of *scheduled, the oldest first
}

// set replaces the state of a request. A request with the zero state is not in the scheduler.
func (s *scheduler) set(r *scheduled, st state) {
	before := r.state
	ceiling := s.ceiling()
	s.replace(r, st)
	var freed state
	freed.Slot = before.Slot && !st.Slot
	if before.At != st.At {
		freed.At = before.At
	}
	next := s.waiting.Front()
	for next != nil && !s.paused && (freed.Slot || freed.At != 0) {
		older := next.Value.(*scheduled)
		next = next.Next()
		tookSlot := older.WantsSlot
		if s.grant(older) {
			freed.Slot = freed.Slot && !tookSlot
			if older.At == freed.At {
				freed.At = 0
			}
		}
	}
	if r.waiting != nil {
		s.grant(r)
	}
	if s.ceiling() != ceiling {
		s.dispatch()
	}
}

type limits struct{ slots, at int }

// ceiling returns the limits of the oldest request that waits, which hold for all others too. Nodes have different limits
// during a canary, and the nodes with higher limits would otherwise take every slot.
func (s *scheduler) ceiling() limits {
	ceiling := limits{math.MaxInt, math.MaxInt}
	if oldest := s.waiting.Front(); oldest != nil {
		r := oldest.Value.(*scheduled)
		ceiling = limits{cmp.Or(r.MaxSlots, ceiling.slots), cmp.Or(r.MaxAt, ceiling.at)}
	}
	return ceiling
}

// dispatch grants all that is possible. It must be called after paused or divisor was changed.
func (s *scheduler) dispatch() {
	for next := s.waiting.Front(); next != nil && !s.paused; {
		r := next.Value.(*scheduled)
		next = next.Next()
		s.grant(r)
	}
}

// grant ends the wait of a request, if there are places for it.
func (s *scheduler) grant(r *scheduled) bool {
	ceiling := s.ceiling()
	if s.paused || (r.WantsSlot && s.slots >= s.share(min(r.MaxSlots, ceiling.slots))) {
		return false
	}
	var free Destination
	for _, d := range r.Wants {
		if s.at[d] < s.share(min(r.MaxAt, ceiling.at)) {
			free = d
			break
		}
	}
	if free == 0 && len(r.Wants) > 0 {
		return false
	}
	s.replace(r, r.granted(free))
	r.onGrant()
	return true
}

// share returns this scheduler's part of a limit, at least 1.
func (s *scheduler) share(limit int) int { return max(1, limit/max(1, s.divisor)) }

func (s *scheduler) replace(r *scheduled, st state) {
	s.count(r.state, -1)
	s.count(st, 1)
	r.state = st
	switch {
	case !st.waits() && r.waiting != nil:
		s.waiting.Remove(r.waiting)
		r.waiting = nil
	case st.waits() && r.waiting == nil:
		r.waiting = s.insert(r)
	}
}

func (s *scheduler) insert(r *scheduled) *list.Element {
	for before := s.waiting.Back(); before != nil; before = before.Prev() {
		if !before.Value.(*scheduled).since.After(r.since) {
			return s.waiting.InsertAfter(r, before)
		}
	}
	return s.waiting.PushFront(r)
}

func (s *scheduler) count(st state, n int) {
	if st.Slot {
		s.slots += n
	}
	if st.At == 0 {
		return
	}
	if s.at == nil {
		s.at = map[Destination]int{}
	}
	s.at[st.At] += n
	if s.at[st.At] == 0 {
		delete(s.at, st.At)
	}
}
