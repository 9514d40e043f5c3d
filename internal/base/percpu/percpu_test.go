package percpu

import (
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlyAValueInFrequentUseIsSpread(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(4))
	for pause, want := range map[time.Duration]int{time.Millisecond: 1, 10 * time.Microsecond: 5} {
		synctest.Test(t, func(t *testing.T) {
			var s Shards[int]
			for range 3 * hotUses {
				s.Local()
				time.Sleep(pause)
			}
			if got := s.Len(); got != want {
				t.Errorf("a use every %v: %d shards, want %d", pause, got, want)
			}
		})
	}
}

func TestNoCountIsLostWhileAValueIsSpread(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(4))
	var s Shards[atomic.Int64]
	var users sync.WaitGroup
	for range 8 {
		users.Go(func() {
			for i := range 1000 {
				s.Local().Add(1)
				if i == 500 {
					s.Spread()
				}
			}
		})
	}
	users.Wait()
	var sum int64
	for shard := range s.All {
		sum += shard.Load()
	}
	if first := s.First().Load(); sum != 8000 || first == 0 || first == sum {
		t.Errorf("counted %d, of which %d in the first shard", sum, first)
	}
}

func TestANumberKeepsItsShard(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(4))
	var s Shards[int]
	if s.Of(3) != s.First() {
		t.Error("a value that isn't spread has a second shard")
	}
	s.Spread()
	for number := range 8 {
		*s.Of(number) += number
	}
	if got, want := []int{*s.First(), *s.Of(0), *s.Of(1), *s.Of(2), *s.Of(3)}, []int{0, 4, 6, 8, 10}; !slices.Equal(got, want) {
		t.Errorf("the shards have %v, want %v", got, want)
	}
}

// Len returns the number of shards.
func (s *Shards[T]) Len() int {
	if more := s.more.Load(); more != nil {
		return 1 + len(*more)
	}
	return 1
}
