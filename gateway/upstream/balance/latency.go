package balance

import (
	"math"
	"sync/atomic"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/internal/base/clock"
)

// Peak EWMA, as in Finagle: the response time of a destination is a moving average that decays over time. It
// rises to higher values at once, and falls slowly. The expected response time of a new request is this average
// times the requests before it. See
// https://twitter.github.io/finagle/guide/Clients.html#power-of-two-choices-p2c-peak-ewma and, for why two
// choices are enough, Mitzenmacher, "The Power of Two Choices in Randomized Load Balancing", IEEE TPDS 12(10),
// 2001.

const (
	// decayTime is the time in which an average decays to 1/e of its value. This is Finagle's default.
	decayTime = 10 * time.Second
	// A failure counts as twice the current average, but at least minFailedTime, so that failing fast doesn't
	// look like responding fast. This penalty is limited to maxFailedTime, which decays to a millisecond in
	// about a minute.
	minFailedTime, maxFailedTime = 10 * time.Millisecond, time.Second
)

// responseTime is the average response time of a destination. The zero value means unknown. It is a single word, so that
// it needs no lock: the high half contains the seconds as a float32, and the low half the moment of the last
// change.
type responseTime struct{ word atomic.Uint64 }

// moment returns clock.Elapsed in milliseconds. It overflows after 49 days. So an average that
// has not changed for more than half of that may count as recent, until the next response.
func moment() uint32 { return uint32(clock.Elapsed() / time.Millisecond) }

// now returns the average in seconds at a moment, or 0 if it is unknown.
func (p *responseTime) now(at uint32) float64 {
	seconds, _ := unpack(p.word.Load(), at)
	return seconds
}

// unpack returns the decayed average at a moment, and the factor by which it has decayed since the last change.
func unpack(word uint64, at uint32) (seconds, left float64) {
	before := math.Float32frombits(uint32(word >> 32))
	if before == 0 {
		return 0, 0
	}
	passed := int32(at - uint32(word)) // negative if another goroutine was later
	if passed <= 0 {
		return float64(before), 1
	}
	left = math.Exp(-float64(passed) / float64(decayTime/time.Millisecond))
	return float64(before) * left, left
}

// change replaces the average by the result of next.
func (p *responseTime) change(next func(seconds, left float64) float64) {
	at := moment()
	for {
		word := p.word.Load()
		before, left := unpack(word, at)
		after := next(before, left)
		if after == before && left == 1 { // within a millisecond, values below the peak have no weight
			return
		}
		if p.word.CompareAndSwap(word, uint64(math.Float32bits(float32(after)))<<32|uint64(at)) {
			return
		}
	}
}

// Answered records the response time of a request.
func (l *Load) Answered(took time.Duration) {
	now := max(took, time.Microsecond).Seconds() // 0 means unknown
	l.responseTime.change(func(seconds, left float64) float64 {
		if now >= seconds {
			return now
		}
		// seconds has already decayed. The new value gets the remaining weight.
		return seconds + now*(1-left)
	})
}

// Waited records that a request was given up after took without a response. It can only raise the average.
func (l *Load) Waited(took time.Duration) {
	l.responseTime.change(func(seconds, _ float64) float64 { return max(seconds, took.Seconds()) })
}

// Failed records a request that failed after took because of the destination.
func (l *Load) Failed(took time.Duration) {
	l.responseTime.change(func(seconds, _ float64) float64 {
		blame := min(max(2*seconds, minFailedTime.Seconds()), maxFailedTime.Seconds())
		return max(seconds, took.Seconds(), blame)
	})
}

// noticeable is the factor by which an expected response time must be shorter to matter. Smaller differences are
// noise, and the weights decide.
const noticeable = 0.8

// fasterOfTwo picks two targets at random, by weight, and returns the second if its expected response time is
// noticeably shorter. A target without measurements is the best choice while it is idle, and the last one while
// its first request is in progress.
func (b *Balancer) fasterOfTwo(uint64, *exchange.Request) int {
	first := b.shares.random()
	second := b.shares.randomExcept(first)
	if second < 0 {
		return first
	}
	at := moment()
	p, q := b.expectedTime(first, at), b.expectedTime(second, at)
	switch {
	case q < p*noticeable:
		return second
	case math.IsInf(p, 1) && math.IsInf(q, 1) && b.scoreOf(second).less(b.scoreOf(first)):
		return second
	}
	return first
}

// expectedTime returns the expected response time in seconds. The weight only applies to the requests before this
// one. So idle targets are compared by their response times, and busy ones get requests according to their
// weights.
func (b *Balancer) expectedTime(i int, at uint32) float64 {
	t := &b.targets[i]
	seconds, n := t.Load.responseTime.now(at), t.Load.Now()
	if seconds == 0 && n > 0 {
		return math.Inf(1)
	}
	return seconds * (1 + float64(n)*b.mean/float64(t.Weight))
}
