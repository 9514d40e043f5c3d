// Package percpu spreads a value that many requests write over the processors, so that they don't compete for one lock or
// cache line. See docs/design/http.md#many-cores.
package percpu

import (
	"runtime"
	"sync/atomic"
	_ "unsafe" // for go:linkname

	"grapevine/internal/base/clock"
)

const (
	// maxShards limits the memory of a value.
	maxShards = 64
	// A value is spread when it was used hotUses times within hotMillis. Below that rate, its users rarely meet.
	hotUses   = 1024
	hotMillis = 100
)

// Shards is a T that begins as one shard, and gets another one for each processor when it is used often. Most routes of a
// large table therefore need no more memory. Several goroutines may use a shard at once, so T needs its own
// synchronization. The zero value is ready for use, and must not be copied.
type Shards[T any] struct {
	more  atomic.Pointer[[]padded[T]]
	uses  atomic.Uint32
	since atomic.Uint32 // clock.Elapsed in milliseconds when uses was last a multiple of hotUses
	first T
}

type padded[T any] struct {
	value T
	_     [64]byte // keeps two shards on different cache lines
}

// Local returns the shard of the calling processor.
func (s *Shards[T]) Local() *T {
	if more := s.more.Load(); more != nil {
		return &(*more)[processor()%len(*more)].value
	}
	return s.countUse()
}

// Of is Local for a caller that has a number of its own, such as an event loop, and keeps its shard when it moves to
// another processor.
func (s *Shards[T]) Of(number int) *T {
	if more := s.more.Load(); more != nil {
		return &(*more)[number%len(*more)].value
	}
	return s.countUse()
}

// countUse returns the first shard, and spreads the value if it is used often.
func (s *Shards[T]) countUse() *T {
	if s.uses.Add(1)%hotUses == 0 {
		now := uint32(clock.Elapsed().Milliseconds())
		if now-s.since.Swap(now) < hotMillis && runtime.GOMAXPROCS(0) > 1 {
			s.Spread()
		}
	}
	return &s.first
}

// First returns the shard that Local returns until the value is spread.
func (s *Shards[T]) First() *T { return &s.first }

// Spread adds the shards for the processors now, unless they exist.
func (s *Shards[T]) Spread() {
	more := make([]padded[T], min(runtime.GOMAXPROCS(0), maxShards))
	s.more.CompareAndSwap(nil, &more)
}

// All yields each shard.
func (s *Shards[T]) All(yield func(*T) bool) {
	if !yield(&s.first) {
		return
	}
	if more := s.more.Load(); more != nil {
		for i := range *more {
			if !yield(&(*more)[i].value) {
				return
			}
		}
	}
}

// processor returns the number of the processor that runs the caller, as sync.Pool finds it.
func processor() int {
	number := procPin()
	procUnpin()
	return number
}

// The runtime doesn't export these two, but promises to keep them: see go.dev/issue/67401.

//go:linkname procPin runtime.procPin
func procPin() int

//go:linkname procUnpin runtime.procUnpin
func procUnpin()
