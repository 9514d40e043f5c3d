package autobalance

import (
	"sync/atomic"
	"time"
)

// waiting counts a destination's requests that wait for a response. A request is either active or overtaken. It is overtaken once
// the destination has promptly answered a request that began one to two seconds later. So it isn't stuck in a backlog, but is
// probably a long poll or a slow upload, which says nothing about the destination's load.
type waiting struct {
	active, overtaken atomic.Int64
	// long has a bit for each of the latest requests that were answered or overtaken, and it is set for the latter.
	long       atomic.Uint64
	known      atomic.Int64   // number of valid bits in long
	overtookAt atomicDuration // 0 until a request is overtaken

	// Of the active requests, current began in the second that starts at second, and previous in the one before.
	second            time.Duration
	current, previous int64
	// All requests that began before overtakenBefore are overtaken.
	overtakenBefore time.Duration
}

// advance moves the counters current and previous on to the second that contains now.
func (w *waiting) advance(now time.Duration) {
	switch passed := now - w.second; {
	case passed >= 2*time.Second:
		w.second = now
		w.current, w.previous = 0, 0
	case passed >= time.Second:
		w.second += time.Second
		w.current, w.previous = 0, w.current
	}
}

func (w *waiting) add(now time.Duration) {
	if w.active.Load() == 0 && w.overtaken.Load() == 0 {
		w.second, w.overtakenBefore = now, now
	}
	w.advance(now)
	w.current++
	w.active.Add(1)
}

func (w *waiting) remove(began, now time.Duration) (overtaken bool) {
	w.advance(now)
	switch {
	case began < w.overtakenBefore:
		w.overtaken.Add(-1)
		return true
	case began >= w.second:
		w.current--
	case began >= w.second-time.Second:
		w.previous--
	}
	w.active.Add(-1)
	return false
}

// overtake is called after remove when an active request has succeeded. If that request began in the current second, all requests
// from before the previous second become overtaken.
func (w *waiting) overtake(began time.Duration) {
	w.remember(1, 0)
	older := w.active.Load() - w.current - w.previous
	if began >= w.second && older > 0 {
		w.overtakenBefore = w.second - time.Second
		w.overtookAt.Store(began)
		w.overtaken.Add(older)
		w.active.Add(-older)
		w.remember(older, 1<<older-1)
	}
}

func (w *waiting) hasOvertakenSince(moment time.Duration) bool {
	at := w.overtookAt.Load()
	return at != 0 && at > moment
}

// remember appends the bits for some requests to long.
func (w *waiting) remember(requests int64, bits uint64) {
	w.long.Store(w.long.Load()<<requests | bits)
	w.known.Store(min(w.known.Load()+requests, historySize))
}
