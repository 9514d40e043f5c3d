package stats

import (
	"time"

	"grapevine/gateway"
)

// minStall is how long a backend may answer nothing while requests wait.
const minStall = 30 * time.Second

// stalls has the routes whose requests wait for a backend, by id. It is immutable.
type stalls map[string]stall

// stall is a period in which every sample has had waiting requests, and no new answer.
type stall struct {
	since    time.Time
	answered uint64
}

// next returns the stalls after another sample.
func (before stalls) next(s sample) stalls {
	now := stalls{}
	for id, c := range s.counts {
		switch old, known := before[id]; {
		case !c.waiting:
		case known && old.answered == c.counts().Answered:
			now[id] = old
		default:
			now[id] = stall{s.at, c.counts().Answered}
		}
	}
	return now
}

// stalled returns Outcomes.Stalled of a route. Long polls don't count, because their route is known to be slow.
func (s sample) stalled(id string) uint64 {
	stall, waits := s.stalls[id]
	lasted := s.at.Sub(stall.since)
	if !waits || lasted < minStall {
		return 0
	}
	ever := outcomesBetween(gateway.RequestCounts{}, s.counts[id].counts(), rateUnit)
	if p99Ms := ever.latencyAt(0.99 * float64(ever.Requests)); float64(lasted.Milliseconds()) < 2*p99Ms {
		return 0
	}
	return s.counts[id].counts().Waiting
}
