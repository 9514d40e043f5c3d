package rate

import (
	"maps"
	"sync"
	"sync/atomic"
	"time"
)

// Rule is a limit for each caller.
type Rule struct {
	// Limit is the number of requests in Window. It is at least 1.
	Limit int
	// Window is at least a millisecond.
	Window time.Duration
	// Burst is the number of requests that a caller can send at once after a pause. Further requests are admitted
	// evenly, one every Window/Limit (token bucket). 0 selects fixed windows instead: a window begins with the
	// caller's first request, and admits Limit requests at any time.
	Burst int
}

// Result describes the state of a caller after a request.
type Result struct {
	// OK reports whether the request was admitted.
	OK bool
	// Remaining is the number of further requests that would be admitted at once.
	Remaining int
	// Reset is the time until the next request is admitted, if OK is false. Otherwise it is the time until the
	// caller can use the whole limit again.
	Reset time.Duration
}

// DefaultCallers is the number of callers that a Limiter remembers by default.
const DefaultCallers = 1 << 20

// Limiter counts the requests of callers against a Rule. It is safe for concurrent use.
type Limiter struct {
	start  time.Time // the origin of all stored times
	most   int       // maximum number of callers in each shard
	now    atomic.Pointer[effective]
	shards [shards]shard
}

// shards is a power of two. Concurrent requests of different callers rarely wait for the same shard.
const shards = 64

type shard struct {
	mu      sync.Mutex        // guards the other fields
	callers map[uint64]uint64 // state by caller; its format depends on the algorithm
	swept   time.Duration     // when callers without recent requests were last removed
	latest  time.Duration     // of the admitted requests; no state is from a later time
	_       [32]byte          // keeps the locks of two shards on different cache lines
}

// effective contains the values that the limiter computes from a Rule, so that they are not computed for each
// request.
type effective struct {
	limit     uint64        // in a fixed window
	window    time.Duration // of a fixed window; 0: token bucket
	interval  time.Duration // between two requests of a token bucket
	tolerance time.Duration // how much earlier a request may arrive than at even intervals
}

// mostAhead limits the time that a burst may use in advance, so that the states don't overflow.
const mostAhead = 100 * 365 * 24 * time.Hour

// New returns a Limiter that remembers up to callers callers at a time. If there are more, it forgets some of
// them, which can then use the whole limit again.
func New(rule Rule, callers int) *Limiter {
	l := &Limiter{start: time.Now(), most: max(callers/shards, 1)}
	for i := range l.shards {
		l.shards[i].callers = map[uint64]uint64{}
	}
	l.SetRule(rule)
	return l
}

// SetRule replaces the rule. The counts are kept, unless the new rule uses another algorithm.
func (l *Limiter) SetRule(r Rule) {
	next := &effective{limit: uint64(r.Limit), window: r.Window}
	if r.Burst > 0 {
		interval := max(r.Window/time.Duration(r.Limit), 1)
		next = &effective{interval: interval, tolerance: interval * min(time.Duration(r.Burst-1), mostAhead/interval)}
	}
	before := l.now.Swap(next)
	if before == nil || before.interval == next.interval || before.interval == 0 || next.interval == 0 {
		return
	}
	now, scale := time.Since(l.start), float64(next.interval)/float64(before.interval)
	for i := range l.shards {
		l.shards[i].rescale(now, scale)
	}
}

// rescale adapts the states of token buckets to another interval between requests.
func (s *shard) rescale(now time.Duration, scale float64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for caller, due := range s.callers {
		if ahead := time.Duration(due) - now; ahead > 0 {
			s.callers[caller] = uint64(now + time.Duration(min(float64(ahead)*scale, float64(mostAhead))))
		}
	}
}

// take reports whether a request of a caller is within the limit. If so, and if count is set, it counts the request.
// The caller is a result of Address or Text.
func (l *Limiter) take(caller uint64, at time.Time, count bool) Result {
	rule := l.now.Load()
	s := &l.shards[caller%shards]
	s.mu.Lock()
	defer s.mu.Unlock()
	now := max(at.Sub(l.start), s.latest) // requests overtake each other
	before, known := s.callers[caller]
	after, result := rule.take(before, known, now)
	if !result.OK || !count {
		return result
	}
	if !known {
		s.evict(l.most, now, rule)
	}
	s.callers[caller] = after
	s.latest = now
	return result
}

func (e *effective) take(state uint64, known bool, now time.Duration) (uint64, Result) {
	if e.window > 0 {
		return e.takeFixed(state, known, now)
	}
	return e.takeEven(state, now)
}

// takeEven implements the generic cell rate algorithm, which is a token bucket whose state is a single time: the
// one at which the next request is due if all requests are evenly spaced.
func (e *effective) takeEven(state uint64, now time.Duration) (uint64, Result) {
	due := max(time.Duration(state), now)
	if early := due - now; early > e.tolerance {
		return state, Result{Reset: early - e.tolerance}
	}
	due += e.interval
	ahead := due - now
	return uint64(due), Result{OK: true, Remaining: int((e.tolerance - ahead + e.interval) / e.interval), Reset: ahead}
}

// A state of a fixed window contains the number of requests in the lower countBits bits. The other bits contain
// the start of the window in milliseconds. They overflow after 198 days, which does no harm, because callers
// without requests are removed long before.
const (
	countBits = 30
	countMask = 1<<countBits - 1
	startMask = 1<<(64-countBits) - 1
)

func (e *effective) takeFixed(state uint64, known bool, now time.Duration) (uint64, Result) {
	current := uint64(now/time.Millisecond) & startMask
	start, count := state>>countBits, state&countMask
	passed := time.Duration((current-start)&startMask) * time.Millisecond
	if !known || passed >= e.window {
		start, count, passed = current, 0, 0
	}
	if count >= e.limit {
		return state, Result{Reset: e.window - passed}
	}
	count++
	return start<<countBits | count, Result{OK: true, Remaining: int(e.limit - count), Reset: e.window - passed}
}

// expired reports whether a caller has the whole limit again, so that its state needn't be kept.
func (e *effective) expired(state uint64, now time.Duration) bool {
	if e.window == 0 {
		return time.Duration(state) <= now
	}
	current := uint64(now/time.Millisecond) & startMask
	return time.Duration((current-state>>countBits)&startMask)*time.Millisecond >= e.window
}

const (
	// sweepEvery is the time after which a shard removes callers even if it has room for more.
	sweepEvery = time.Minute
	// sweepAtMostEvery limits the work of a full shard while it gets requests of new callers all the time.
	sweepAtMostEvery = time.Second
)

// evict removes callers if the shard is full or was not swept for a while. The caller holds s.mu.
func (s *shard) evict(most int, now time.Duration, rule *effective) {
	full := len(s.callers) >= most
	if idle := now - s.swept; idle >= sweepEvery || full && idle >= sweepAtMostEvery {
		s.swept = now
		s.sweep(now, rule)
		full = len(s.callers) >= most
	}
	if full {
		for some := range s.callers {
			delete(s.callers, some)
			break
		}
	}
}

// sweep removes the callers that have the whole limit again. It replaces the map if few remain, because a map
// never returns memory.
func (s *shard) sweep(now time.Duration, rule *effective) {
	before := len(s.callers)
	for caller, state := range s.callers {
		if rule.expired(state, now) {
			delete(s.callers, caller)
		}
	}
	if len(s.callers) < before/4 {
		kept := make(map[uint64]uint64, len(s.callers))
		maps.Copy(kept, s.callers)
		s.callers = kept
	}
}
