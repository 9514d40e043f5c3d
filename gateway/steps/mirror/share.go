package mirror

import (
	"math"
	"sync/atomic"
)

// Share chooses a percentage of a route's requests at even intervals: with 25 percent, every fourth request. It is
// safe for concurrent use. When the configuration of a route changes, the route keeps its Share, so that the count
// doesn't restart.
type Share struct{ seen atomic.Uint64 }

// next counts a request, and reports whether it is chosen.
func (s *Share) next(percent float64) bool {
	n := s.seen.Add(1)
	return chosen(n, percent) > chosen(n-1, percent)
}

// chosen returns how many of the first n requests are chosen.
func chosen(n uint64, percent float64) float64 { return math.Floor(float64(n) * percent / 100) }
