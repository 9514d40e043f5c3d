package autobalance

import (
	"cmp"
	"math"
	"math/bits"
	"slices"
	"sync/atomic"
	"time"

	"grapevine/internal/base/clock"
)

const (
	// maxSample is the number of destinations from which a Baseline is computed.
	maxSample    = 15
	refreshEvery = 50 * time.Millisecond

	// A response is slow if it takes slowFactor times as long as usual, and slowMargin more. The margin covers the noise of
	// networks and schedulers.
	slowFactor = 1.25
	slowMargin = 5 * time.Millisecond

	// A cluster is expected to have long polls for longPollMemory after a request was overtaken, and while a destination's usual time
	// is longPollFactor times the time of the cheap requests.
	longPollMemory = time.Minute
	longPollFactor = 16
)

// Baseline has the typical measurements of a cluster's destinations, with which each one is compared. Most are medians of a
// sample of the destinations, so that a few sick ones don't change them.
type Baseline struct {
	all, sample []*Record
	refreshedAt atomicDuration

	usual     atomicDuration // median of the response times
	slow      atomicDuration // the response time above which a response is slow; 0 while none has been served
	prompt    atomicDuration // like slow, but computed from each destination's shortest recent response, so that long polls don't raise it
	overtaken atomic.Int64   // median
	longRun   atomic.Int64   // so many long requests in a row are no surprise
	fewest    atomic.Int64   // failures in the history of the best destination, which may be outside the sample

	hasLongPolls atomic.Bool
}

// NewBaseline returns the baseline of the destinations that are in use.
func NewBaseline(records []*Record) *Baseline {
	b := &Baseline{all: records, sample: make([]*Record, min(len(records), maxSample))}
	for i := range b.sample {
		b.sample[i] = records[i*len(records)/len(b.sample)]
	}
	b.compute(clock.Elapsed())
	return b
}

// Refresh computes the baseline again if it is old, and returns the present moment.
func (b *Baseline) Refresh() (now time.Duration) {
	now = clock.Elapsed()
	if now-b.refreshedAt.Load() >= refreshEvery {
		b.compute(now)
	}
	return now
}

// compute updates all fields from the destinations' records.
func (b *Baseline) compute(now time.Duration) {
	b.refreshedAt.Store(now)
	times := make([]int64, 0, maxSample)
	shortest := make([]int64, 0, maxSample)
	overtaken := make([]int64, 0, maxSample)
	hasLongPolls := false
	for _, r := range b.sample {
		if usual := r.usual.Load(); usual > 0 {
			times = append(times, int64(usual))
			shortest = append(shortest, int64(cmp.Or(r.shortest.Load(), usual)))
		}
		hasLongPolls = hasLongPolls || r.waiting.hasOvertakenSince(now-longPollMemory)
		overtaken = append(overtaken, r.waiting.overtaken.Load())
	}
	if len(times) > 0 {
		usual := time.Duration(lowerMedian(times))
		b.usual.Store(usual)
		b.slow.Store(slowFrom(usual))
		b.prompt.Store(slowFrom(time.Duration(lowerMedian(shortest))))
		hasLongPolls = hasLongPolls || time.Duration(slices.Max(times)) > longPollFactor*b.prompt.Load()
	}
	b.hasLongPolls.Store(hasLongPolls)
	fewest := historySize
	for _, r := range b.all {
		fewest = min(fewest, bits.OnesCount64(r.failures.Load()))
	}
	b.fewest.Store(int64(fewest))
	b.overtaken.Store(lowerMedian(overtaken))
	b.longRun.Store(max(b.overtaken.Load(), b.likelyLongRun()))
}

func slowFrom(usual time.Duration) time.Duration {
	return time.Duration(slowFactor*float64(usual)) + slowMargin
}

// likelyLongRun returns the highest number of long requests in a row that has a probability of at least 1 %.
func (b *Baseline) likelyLongRun() int64 {
	var long, known float64
	for _, r := range b.sample {
		long += float64(bits.OnesCount64(r.waiting.long.Load()))
		known += float64(r.waiting.known.Load())
	}
	if long == 0 {
		return 0
	}
	share := min(long/known, 1-1.0/historySize)
	return int64(math.Log(0.01) / math.Log(share))
}

func lowerMedian(values []int64) int64 {
	if len(values) == 0 {
		return 0
	}
	slices.Sort(values)
	return values[(len(values)-1)/2]
}

// Load returns the number of requests that keep a destination busy. Overtaken requests are probably long polls, so they count
// only if the destination has far more of them than the others. That happens if some of its requests hang.
func (b *Baseline) Load(r *Record) int64 {
	tolerated := 2*b.overtaken.Load() + 2
	return r.waiting.active.Load() + max(r.waiting.overtaken.Load()-tolerated, 0)
}
