// Package adaptive limits the concurrent requests to a backend, so that its latency stays near that without load.
// docs/design/backends.md#adaptive-concurrency gives the reasons for its rules.
//
//	          latency is high              the limit is reached, or a queue stays
//	watching ─────────────────► wary ─────────────────────────────────────────► limiting
//	   ▲                         │ latency is normal, or stable                    │ nothing is rejected
//	   └─────────────────────────┴─────────────────────────────────────────────────┘
package adaptive

import (
	"cmp"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"grapevine/gateway/limit"
	"grapevine/gateway/spec"
)

const (
	// A window has at least minSamples, and lasts at least minWindow and two spans.
	minSamples = 20
	minWindow  = 50 * time.Millisecond
	// memory is the period over which the baseline is averaged while the backend isn't overloaded.
	memory = 30 * time.Second
	// acceptAfter is how long a high latency must be stable without rejections to become the baseline.
	acceptAfter = 5 * time.Second
	// queueAfter is how long requests must be slow to count as a queue. A pause of the backend is shorter.
	queueAfter = time.Second
	// releaseAfter is the time without rejections after which the limit is lifted.
	releaseAfter = 2 * time.Second
	// staleAfter is the time without any evidence after which the limit is lifted.
	staleAfter = 10 * time.Second
	// headroom is added to the limit in each window. It evens out the limits of nodes that share a backend.
	headroom = 0.5
	// maxLatency is the highest latency that is counted, in baselines. Otherwise a few long polls would dominate the mean.
	maxLatency = 50

	unlimited = math.MaxInt64
)

// Policy is the configuration of a Limiter. It is comparable.
type Policy struct {
	Min int
	// Tolerance is the ratio of the accepted latency to the baseline.
	Tolerance float64
}

// NewPolicy returns the policy for a cluster's configuration, with defaults for missing fields.
func NewPolicy(c *spec.AdaptiveConcurrency) Policy {
	return Policy{Min: cmp.Or(c.MinLimit, 3), Tolerance: 1 + float64(cmp.Or(c.TolerancePercent, 50))/100}
}

type state int

const (
	watching state = iota // there is no limit
	wary                  // the limit is far above the requests in flight
	limiting              // the limit follows the latency
)

// Limiter admits requests to one backend. It is safe for concurrent use, and has no goroutine or timer.
type Limiter struct {
	policy   Policy
	inFlight limit.Gate
	admits   atomic.Int64 // the limit in effect
	// The times of the last rejection and of the last window's end, in Unix nanoseconds.
	rejectedAt, judgedAt atomic.Int64

	// mu guards the fields below.
	mu       sync.Mutex
	state    state
	since    time.Time // when the state began, or the latency of a wary limiter last rose
	window   window
	baseline float64       // mean latency without load, in seconds; 0: unknown
	averaged float64       // number of windows in baseline
	calmFor  time.Duration // their total length
	calmRate float64       // requests per second while the latency was normal, a moving average
	high     float64       // the latency at since, while wary
	fastAt   time.Time     // when requests were last fast, while wary
	slow     float64       // requests since fastAt
	limit    float64       // while limiting; a probe admits less
	probe    probe
}

// New returns a Limiter without a limit.
func New(p Policy) *Limiter {
	l := &Limiter{policy: p}
	l.admits.Store(unlimited)
	return l
}

// Policy returns the limiter's policy.
func (l *Limiter) Policy() Policy { return l.policy }

// Enter reports whether a request is admitted. If so, the caller must call Leave.
func (l *Limiter) Enter(now time.Time) bool {
	if l.inFlight.Enter(l.admits.Load()) {
		return true
	}
	if !l.stale(now) {
		l.rejectedAt.Store(now.UnixNano())
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.release()
	l.window = window{start: now}
	return l.inFlight.Enter(unlimited)
}

func (l *Limiter) stale(now time.Time) bool {
	return now.UnixNano()-max(l.rejectedAt.Load(), l.judgedAt.Load()) > int64(staleAfter)
}

// Leave ends a request. latency is 0 if the request says nothing about the backend's load, because it has failed.
func (l *Limiter) Leave(now time.Time, latency time.Duration) {
	l.inFlight.Leave()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.baseline > 0 {
		latency = min(latency, time.Duration(maxLatency*l.baseline*float64(time.Second)))
	}
	if l.state == limiting && l.probing(now, latency) || latency <= 0 {
		return
	}
	w := &l.window
	if w.start.IsZero() {
		w.start = now
	}
	w.add(latency.Seconds(), l.target())
	// The first window is short, because a queue may be growing already.
	if w.n < minSamples || l.baseline > 0 && now.Sub(w.start) < max(minWindow, 2*l.span()) {
		return
	}
	if l.state == limiting {
		l.adjust(now)
	} else {
		l.watch(now)
	}
	l.judgedAt.Store(now.UnixNano())
	l.window = window{start: now}
}

// Status returns the limit, which is 0 if there is none, the requests that count towards it, and the latency without
// load, which is 0 if it is unknown.
func (l *Limiter) Status(now time.Time) (limit, inFlight int64, baseline time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if limit = l.admits.Load(); limit == unlimited || l.stale(now) {
		limit = 0
	}
	return limit, l.inFlight.Now(), time.Duration(l.baseline * float64(time.Second))
}

func (l *Limiter) target() float64 { return l.baseline * l.policy.Tolerance }

// span returns the window's span as it would be at the accepted latency. So a growing queue doesn't delay its detection.
func (l *Limiter) span() time.Duration {
	return time.Duration(float64(l.window.span()) * min(1, l.target()/l.window.mean()))
}

func (l *Limiter) release() {
	l.state = watching
	l.admits.Store(unlimited)
}

// rate returns the successful requests per second in the window.
func (l *Limiter) rate(now time.Time) float64 {
	return l.window.n / max(now.Sub(l.window.start), minWindow).Seconds()
}

// watch judges a window, and begins to limit if the backend is overloaded.
func (l *Limiter) watch(now time.Time) {
	w := &l.window
	// Not every queue is fair, so some requests may be fast. But a young baseline may lack the slow paths.
	fast := w.fast > w.n/2 || w.fast > 0 && l.calmFor < queueAfter
	if l.slow += w.n; fast || l.state == watching {
		l.fastAt, l.slow = now, 0
	}
	switch {
	case l.baseline == 0, w.mean() <= l.target(), l.state == watching && w.mean()-2*w.standardError() <= l.target():
		l.release()
		l.averaged, l.calmFor = l.averaged+1, l.calmFor+now.Sub(w.start)
		l.baseline += (min(w.mean(), cmp.Or(l.target(), w.mean())) - l.baseline) * max(1/l.averaged, min(now.Sub(w.start).Seconds()/memory.Seconds(), 0.5))
		l.calmRate += (l.rate(now) - l.calmRate) / 10
	case l.state == watching:
		l.state, l.since, l.high = wary, now, w.mean()
		l.admits.Store(2*max(l.inFlight.Now(), int64(l.rate(now)*w.mean())) + int64(max(l.policy.Min, minSamples)))
	case l.rejectedAt.Load() >= w.start.UnixNano(), l.queued(now):
		l.state, l.since, l.probe = limiting, now, probe{kind: first}
		l.limit = float64(l.inFlight.Now() + 1)
		l.adjust(now)
	case w.mean()-2*w.standardError() > 1.2*l.high:
		l.since, l.high = now, w.mean()
	case now.Sub(l.since) >= acceptAfter:
		l.release()
		l.baseline, l.averaged = w.mean(), 1
	}
}

// queued reports whether requests have been slow for a while, and are clearly more than before. A fixed number of
// clients never reaches a wary limit, and only the throughput tells their queue from a backend that has become slower.
func (l *Limiter) queued(now time.Time) bool {
	lasted := now.Sub(l.fastAt)
	usual := l.calmRate * lasted.Seconds()
	return lasted >= queueAfter && l.slow > 1.25*usual+3*math.Sqrt(usual)
}

// adjust multiplies the limit by the gradient, which is the ratio of the accepted latency to the measured one.
func (l *Limiter) adjust(now time.Time) {
	w, rejectedAt := &l.window, time.Unix(0, l.rejectedAt.Load())
	if quiet := max(releaseAfter, 4*w.span()); now.Sub(rejectedAt) >= quiet && now.Sub(l.since) >= quiet {
		l.release()
		return
	}
	switch gradient := l.target() / w.mean(); {
	case gradient < 1:
		// The latency lags behind the limit. The throughput doesn't, and keeps one queue from lowering the limit twice.
		l.limit = min(l.limit, max(l.limit*gradient, l.rate(now)*l.target())) + headroom
	case !rejectedAt.Before(w.start):
		l.limit = l.limit*min(gradient, 2) + headroom
	}
	l.limit = max(l.limit, float64(l.policy.Min))
	l.admits.Store(int64(l.limit))
	l.planProbe(now)
}
