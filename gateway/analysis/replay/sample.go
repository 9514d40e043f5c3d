// Package replay keeps a sample of recent requests, and compares what two configurations do with them. The reasons for
// its design are in docs/design/configuration.md#replaying-requests.
package replay

import (
	"sync"
	"sync/atomic"
	"time"

	"grapevine/gateway/exchange"
)

const (
	// The sample is a set-associative cache of sets * ways requests. The URL selects the set.
	sets, ways = 256, 16
	// maxVariants is the maximum number of requests with the same route, method and URL.
	maxVariants = 4
	// routeRate and totalRate are the maximum numbers of requests that are recorded in a second.
	routeRate, totalRate = 32, 1000
	// rareAfter is the number of seconds without a recorded request after which totalRate doesn't apply to a route.
	rareAfter = 60
	// maxAge is how long a request is replayed.
	maxAge = 24 * time.Hour
)

// Sample holds recent requests in a fixed amount of memory. The zero value is ready for use. A nil Sample records
// nothing.
type Sample struct {
	total     budget
	unmatched Quota

	// mu guards the fields below, and Quota.sampled.
	mu       sync.Mutex
	owners   [sets][ways]*Quota // nil: the slot is free
	requests [sets][ways]request
}

// Quota is a route's share of a Sample. The zero value is ready for use.
type Quota struct {
	budget  budget
	sampled int // number of its requests in the sample
}

// budget counts the recorded requests of one second. Concurrent requests can exceed a limit slightly.
type budget struct{ second, used atomic.Uint32 }

func (b *budget) exhausted(now, limit uint32) bool {
	return b.second.Load() == now && b.used.Load() >= limit
}

func (b *budget) spend(now uint32) {
	if b.second.Swap(now) != now {
		b.used.Store(0)
	}
	b.used.Add(1)
}

// Record offers a request to the sample. target is the request target as the client sent it. quota and pattern are the
// quota and the path pattern of its route, or nil and "" if it has none. Record never allocates. For most requests of
// a busy gateway, it only reads a few counters.
func (s *Sample) Record(x *exchange.Exchange, target []byte, quota *Quota, pattern string) {
	if s == nil {
		return
	}
	if quota == nil {
		quota = &s.unmatched
	}
	now := uint32(x.Started.Unix())
	if quota.budget.exhausted(now, routeRate) || s.total.exhausted(now, totalRate) && now-quota.budget.second.Load() < rareAfter {
		return
	}
	quota.budget.spend(now)
	s.total.spend(now)
	s.add(x, target, quota, pattern)
}

func (s *Sample) add(x *exchange.Exchange, target []byte, quota *Quota, pattern string) {
	var r request
	if !r.read(x, target, pattern) {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	set := r.key % sets
	way := s.variantToReplace(set, &r, quota)
	if way < 0 {
		way = s.slotFor(set, &r, quota)
	}
	if way < 0 {
		return
	}
	if old := s.owners[set][way]; old != nil {
		old.sampled--
	}
	quota.sampled++
	s.owners[set][way], s.requests[set][way] = quota, r
}

// variantToReplace returns the slot for r if its URL already has maxVariants requests, and otherwise -1. It prefers a
// request with the same header names, so that frequent clients don't displace an unusual one.
func (s *Sample) variantToReplace(set uint32, r *request, quota *Quota) int {
	slots, count, oldest, similar := &s.requests[set], 0, -1, -1
	for way := range slots {
		if s.owners[set][way] != quota || slots[way].key != r.key {
			continue
		}
		count++
		if oldest < 0 || slots[way].at < slots[oldest].at {
			oldest = way
		}
		if slots[way].names == r.names && (similar < 0 || slots[way].at < slots[similar].at) {
			similar = way
		}
	}
	switch {
	case count < maxVariants:
		return -1
	case similar >= 0:
		return similar
	}
	return oldest
}

// slotFor returns a free slot, or else the oldest slot of the route with the most requests. A route never takes a slot
// from a route with fewer requests, so the result can be -1.
func (s *Sample) slotFor(set uint32, r *request, quota *Quota) int {
	owners, slots, best := &s.owners[set], &s.requests[set], -1
	for way, owner := range owners {
		switch {
		case owner == nil || slots[way].expired(r.at):
			return way
		case owner != quota && owner.sampled <= quota.sampled:
		case best < 0, owner.sampled > owners[best].sampled, owner.sampled == owners[best].sampled && slots[way].at < slots[best].at:
			best = way
		}
	}
	return best
}

// recent returns a copy of the requests that have not expired.
func (s *Sample) recent(now time.Time) (list []request) {
	for set := 0; s != nil && set < sets; set++ {
		s.mu.Lock() // for one set at a time, because requests wait for the lock
		owners, slots := s.owners[set], s.requests[set]
		s.mu.Unlock()
		for way := range slots {
			if owners[way] != nil && !slots[way].expired(now.UnixNano()) {
				list = append(list, slots[way])
			}
		}
	}
	return list
}
