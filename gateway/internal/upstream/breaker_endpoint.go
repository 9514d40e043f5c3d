package upstream

import (
	"bytes"
	"hash/maphash"
	"sync/atomic"

	"grapevine/gateway/breaker"
	"grapevine/gateway/exchange"
)

// loneEndpoint tells one broken endpoint from an outage. A ratio can't do that if the endpoint gets nearly all requests, as
// when a cache answers the others. A nil loneEndpoint spares no request.
type loneEndpoint struct {
	// These describe the last failed request, and are 0 before the first.
	path    atomic.Uint64 // see hashOf
	pattern atomic.Uint64 // see patternOf

	anyID   atomic.Bool // the last two failed requests differ only in their ids
	spreads atomic.Bool // since the last success, another endpoint has failed, or no destination was reached
	excused atomic.Bool // since the last success, the failure of a spared request was ignored
}

func (l *loneEndpoint) observe(x *exchange.Exchange, outcome breaker.Outcome) {
	switch {
	case l == nil:
	case outcome == breaker.Success:
		l.succeeded()
	case outcome == breaker.Failure:
		l.failed(x)
	}
}

// observeSpared is like observe, but ignores a single failure. Healthy endpoints have those too, and once they are refused, they
// rarely get a trial with which to prove their health.
func (l *loneEndpoint) observeSpared(x *exchange.Exchange, outcome breaker.Outcome) {
	mayBeChance := outcome == breaker.Failure && !unreached(x)
	if mayBeChance && l.excused.CompareAndSwap(false, true) {
		return
	}
	l.observe(x, outcome)
}

// succeeded reads before it writes, because nearly all requests call it.
func (l *loneEndpoint) succeeded() {
	if l.spreads.Load() || l.excused.Load() {
		l.spreads.Store(false)
		l.excused.Store(false)
	}
}

func (l *loneEndpoint) failed(x *exchange.Exchange) {
	path, pattern := hashOf(&x.Request), patternOf(&x.Request)
	pathBefore := l.path.Swap(path)
	patternBefore := l.pattern.Swap(pattern)
	l.anyID.Store(pathBefore != path && patternBefore == pattern)
	if unreached(x) || (patternBefore != 0 && patternBefore != pattern) {
		l.spreads.Store(true)
	}
}

// spares reports whether a request passes an open breaker, because only another endpoint fails.
func (l *loneEndpoint) spares(r *exchange.Request) bool {
	switch {
	case l == nil, l.spreads.Load(), l.path.Load() == 0:
		return false
	case l.anyID.Load():
		return patternOf(r) != l.pattern.Load()
	}
	return hashOf(r) != l.path.Load()
}

// patternOf is like hashOf, but is the same for paths that differ only in ids. Any segment with a digit counts as an id.
func patternOf(r *exchange.Request) uint64 {
	path, _, _ := bytes.Cut(r.Target, []byte("?"))
	hash := maphash.String(seed, r.Method)
	for segment := range bytes.SplitSeq(path, []byte("/")) {
		if bytes.ContainsAny(segment, "0123456789") {
			segment = nil
		}
		hash = 31*hash + maphash.Bytes(seed, segment)
	}
	return hash
}
