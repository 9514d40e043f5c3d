// Package autobalance has the measurements behind the load balancing policy auto.
//
// A Record observes the requests of one destination. A Baseline says what is usual among the destinations of a cluster, and
// turns the differences of a Record into a Penalty. See docs/design/backends.md#the-balancer-auto.
//
// A point in time, or "moment", is a value of clock.Elapsed. All types are safe for concurrent use, and reading them takes no lock.
package autobalance

import (
	"math/bits"
	"sync"
	"sync/atomic"
	"time"

	"grapevine/internal/base/clock"
)

const (
	// historySize is the number of outcomes that a Record keeps, one in each bit of a word.
	historySize = 64
	// slowRun is the number of slow responses in a row that make a destination slow. Fewer may just be expensive requests.
	slowRun = 4
	// rejectedRun is the number of 4xx responses in a row after which a destination gets only its own turns.
	rejectedRun = 3
	// timesMemory is roughly the number of responses from which the usual time is computed.
	timesMemory = 32

	// A silent destination gets its next request after probeBackoff times its silence, within these limits.
	probeBackoff  = 8
	minProbePause = 2 * time.Second
	maxProbePause = 25 * time.Second
)

type atomicDuration struct{ nanoseconds atomic.Int64 }

func (a *atomicDuration) Load() time.Duration   { return time.Duration(a.nanoseconds.Load()) }
func (a *atomicDuration) Store(d time.Duration) { a.nanoseconds.Store(int64(d)) }

// Outcome says how a request has ended.
type Outcome int

const (
	// Served is a response that is no error.
	Served Outcome = iota
	// Rejected is a response that blames the client. Its time says nothing about the destination's speed.
	Rejected
	// Redirected may lead to an error page, but is also the usual response of some services, so its time counts.
	Redirected
	// Failed is a response with an error of the server.
	Failed
	// Lost means that there is no response, because of the destination.
	Lost
	// Abandoned means that there is no response, because the client or the gateway has stopped waiting.
	Abandoned
)

// Record observes the requests of one destination until their responses begin. The zero value is ready to use.
type Record struct {
	// mu is held for all changes, and guards the fields that are not atomic.
	mu sync.Mutex

	waiting waiting

	unanswered  atomic.Int64   // requests sent since the last response
	silentSince atomicDuration // when the first of them was sent, plus the time in which none was waiting
	firstBegin  atomicDuration // when the first of them was sent
	lastBegin   atomicDuration
	lastEnd     atomicDuration
	probeAt     atomicDuration
	trialUntil  atomicDuration // 0 until Baseline.ProlongTrial

	failures  atomic.Uint64 // bit 0 is set if the latest outcome is a failure
	outcomes  atomic.Int64  // number of valid bits in failures
	failedAt  atomicDuration
	recovered atomic.Bool  // a request that began after failedAt has succeeded
	rejected  atomic.Int64 // number of the latest outcomes in a row that are Rejected or Redirected

	latest           [slowRun]time.Duration // a ring of response times
	served           uint                   // number of times written to latest
	shortest, recent atomicDuration         // minimum and mean of latest
	fastest          atomicDuration         // of all responses; 0 before the first
	servedAt         atomicDuration
	sum, squares     float64        // of the response times, with less weight for older ones
	usual            atomicDuration // 0 before the first response
}

// Begin adds a request, and returns the moment for End.
func (r *Record) Begin() (began time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := clock.Elapsed()
	silence := r.silence(now)
	r.silentSince.Store(now - silence)
	r.probeAt.Store(now + min(max(probeBackoff*silence, minProbePause), maxProbePause))
	r.lastBegin.Store(now)
	if r.unanswered.Add(1) == 1 {
		r.firstBegin.Store(now)
	}
	r.waiting.add(now)
	return now
}

// End records the outcome of a request, and the time that it took.
func (r *Record) End(began, took time.Duration, outcome Outcome) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := max(began+took, r.lastBegin.Load()) // another request may have begun while this one waited for the lock
	r.lastEnd.Store(now)
	overtaken := r.waiting.remove(began, now)
	if outcome == Abandoned {
		return
	}
	r.failures.Store(r.failures.Load() << 1)
	r.outcomes.Store(min(r.outcomes.Load()+1, historySize))
	if outcome == Rejected || outcome == Redirected {
		r.rejected.Add(1)
	} else {
		r.rejected.Store(0)
	}
	if outcome != Lost {
		r.unanswered.Store(0)
	}
	if outcome == Failed || outcome == Lost {
		r.markFailure(now)
		return
	}
	if !overtaken {
		r.waiting.overtake(began)
	}
	if began >= r.failedAt.Load() {
		r.recovered.Store(true)
	}
	if outcome != Rejected && !overtaken {
		r.addTime(took, now)
	}
}

// Waiting returns the number of requests whose responses have not begun.
func (r *Record) Waiting() int64 { return r.waiting.active.Load() + r.waiting.overtaken.Load() }

// LastBegin returns the moment at which the latest request has begun.
func (r *Record) LastBegin() time.Duration { return r.lastBegin.Load() }

func (r *Record) failuresInARow() int { return bits.TrailingZeros64(^r.failures.Load()) }

// OnlyRejects reports whether the latest responses have all blamed or redirected their clients. Such a destination looks idle, and may
// be broken.
func (r *Record) OnlyRejects() bool { return r.rejected.Load() >= rejectedRun }

// HasJustFailed reports whether the latest outcome is a failure.
func (r *Record) HasJustFailed() bool { return r.failures.Load()&1 == 1 }

// FailLate records that a response has failed after it had begun well.
func (r *Record) FailLate() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.markFailure(clock.Elapsed())
}

func (r *Record) markFailure(now time.Duration) {
	r.failures.Store(r.failures.Load() | 1)
	r.failedAt.Store(now)
	r.recovered.Store(false)
}

// addTime adds the duration of a successful request to the response times.
func (r *Record) addTime(took, now time.Duration) {
	took = max(took, time.Microsecond)
	r.latest[r.served%slowRun] = took
	r.served++
	shortest, total := took, time.Duration(0)
	for _, d := range &r.latest {
		shortest = min(shortest, d)
		total += d
	}
	r.shortest.Store(shortest)
	r.recent.Store(total / slowRun)
	r.servedAt.Store(now)
	if fastest := r.fastest.Load(); fastest == 0 || took < fastest {
		r.fastest.Store(took)
	}

	// Each time is weighted with itself, so that a service with cheap and expensive requests is measured by the expensive ones.
	const kept = 1 - 1.0/timesMemory
	r.sum = r.sum*kept + float64(took)
	r.squares = r.squares*kept + float64(took)*float64(took)
	r.usual.Store(time.Duration(r.squares / r.sum))
}

// silence returns for how long the requests since the last response have waited.
func (r *Record) silence(now time.Duration) time.Duration {
	if r.unanswered.Load() == 0 {
		return 0
	}
	if r.waiting.active.Load() == 0 {
		now = r.lastEnd.Load()
	}
	return now - r.silentSince.Load()
}
