package upstream

import (
	"bytes"
	"hash/maphash"
	"slices"
	"sync"
	"sync/atomic"

	"grapevine/gateway/breaker"
	"grapevine/gateway/exchange"
)

// Limits of the lists of loneEndpoint.
const (
	maxFailedPaths   = 8
	maxWorkingScopes = 64
)

// loneEndpoint tells broken endpoints from an outage. A ratio can't do that if they get nearly all requests, as when a cache
// answers the others. A nil loneEndpoint spares no request.
type loneEndpoint struct {
	justFailed atomic.Bool // otherwise a success is not recorded, so that a healthy cluster needs no lock

	mu         sync.Mutex
	last       endpointKey // of the last failed request
	failed     []uint64    // the paths of the latest failures in a row that had the family of last
	working    []uint64    // the scopes in which a request has succeeded, and none has failed since
	anyID      bool        // the paths in failed are so different that all ids seem to fail
	spreads    bool        // since the last success, another family has failed, or no destination was reached
	anyVersion bool        // since the last success, another pattern in the family of last has failed
	excused    bool        // since the last success, the failure of a spared request was ignored
	retrial    bool        // a trial has failed, and no other endpoint has been tried since
}

func (l *loneEndpoint) observe(x *exchange.Exchange, outcome breaker.Outcome) {
	switch {
	case l == nil:
	case outcome == breaker.Success && l.justFailed.Load():
		l.recordSuccess(keyOf(&x.Request))
	case outcome == breaker.Failure:
		l.recordFailure(keyOf(&x.Request), unreached(x))
	}
}

// observeSpared is like observe, but ignores a single failure. Healthy endpoints have those too, and once they are refused, they
// rarely get a trial with which to prove their health.
func (l *loneEndpoint) observeSpared(x *exchange.Exchange, outcome breaker.Outcome) {
	switch {
	case outcome == breaker.Success:
		l.recordSuccess(keyOf(&x.Request))
	case outcome == breaker.Failure && (unreached(x) || !l.excuse()):
		l.recordFailure(keyOf(&x.Request), unreached(x))
	}
}

// excuse returns true once after each success.
func (l *loneEndpoint) excuse() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	isFirst := !l.excused
	l.excused = true
	return isFirst
}

func (l *loneEndpoint) recordSuccess(k endpointKey) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.justFailed.Store(false)
	l.spreads = false
	l.anyVersion = false
	l.excused = false
	if slices.Contains(l.failed, k.path) { // the earlier failures may belong to an outage that has ended
		l.failed = append(l.failed[:0], l.last.path)
	}
	l.working = slices.DeleteFunc(l.working, k.isIn)
	for _, scope := range slices.Compact(k.scopes[:]) {
		l.working = appendLatest(l.working, scope, maxWorkingScopes)
	}
}

func (l *loneEndpoint) recordFailure(k endpointKey, isUnreached bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.justFailed.Store(true)
	switch {
	case len(l.failed) == 0:
	case k.family != l.last.family:
		l.spreads = true
		l.failed = l.failed[:0]
	case k.pattern != l.last.pattern:
		l.anyVersion = true
	}
	l.failed = appendLatest(l.failed, k.path, maxFailedPaths)
	l.anyID = len(l.failed) > 1 && k.path != l.last.path && countDistinct(l.failed) > len(l.failed)/2
	l.last = k
	l.working = slices.DeleteFunc(l.working, k.isIn)
	if isUnreached {
		l.spreads = true
		l.working = l.working[:0]
	}
}

// spares reports whether a request passes an open breaker, because only other endpoints fail.
func (l *loneEndpoint) spares(r *exchange.Request) bool {
	if l == nil {
		return false
	}
	k := keyOf(r)
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case !l.differsFromLast(k), slices.Contains(l.failed, k.path):
		return false
	case l.spreads, l.anyVersion && k.family == l.last.family:
		return slices.ContainsFunc(l.working, k.isIn)
	}
	return true
}

// trialFailed allows one retrial. The busiest endpoint gets nearly all trials, so the others might never show that an outage
// has ended.
func (l *loneEndpoint) trialFailed(x *exchange.Exchange) {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.retrial = !unreached(x)
}

// takeRetrial reports whether a request passes as the trial of another endpoint.
func (l *loneEndpoint) takeRetrial(r *exchange.Request) bool {
	if l == nil {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.retrial || !l.differsFromLast(keyOf(r)) {
		return false
	}
	l.retrial = false
	return true
}

// differsFromLast reports whether a request is for another endpoint than the last failed one. It needs l.mu.
func (l *loneEndpoint) differsFromLast(k endpointKey) bool {
	switch {
	case len(l.failed) == 0:
		return false
	case l.anyID:
		return k.pattern != l.last.pattern
	}
	return k.path != l.last.path
}

// appendLatest appends a hash, and drops the oldest one if the list has reached its limit.
func appendLatest(list []uint64, hash uint64, limit int) []uint64 {
	if len(list) == limit {
		list = slices.Delete(list, 0, 1)
	}
	return append(list, hash)
}

func countDistinct(list []uint64) int {
	count := 0
	for i, hash := range list {
		if !slices.Contains(list[:i], hash) {
			count++
		}
	}
	return count
}

// endpointKey has hashes of a request's method and path.
type endpointKey struct {
	path    uint64 // see hashOf
	pattern uint64 // the same for paths that differ only in ids
	family  uint64 // the same for paths that differ only in ids and versions
	// scopes are the patterns of the first one, two and three segments, and of all. They relate paths that contain names
	// in place of ids.
	scopes [4]uint64
}

func keyOf(r *exchange.Request) endpointKey {
	method := maphash.String(seed, r.Method)
	k := endpointKey{path: hashOf(r), pattern: method, family: method}
	path, _, _ := bytes.Cut(r.Target, []byte("?"))
	depth := 0
	for segment := range bytes.SplitSeq(bytes.TrimPrefix(path, []byte("/")), []byte("/")) {
		k.pattern *= 31
		k.family *= 31
		hash := maphash.Bytes(seed, segment)
		switch {
		case isVersion(segment):
			k.pattern += hash
		case !bytes.ContainsAny(segment, digits): // otherwise it is an id
			k.pattern += hash
			k.family += hash
		}
		for i := min(depth, len(k.scopes)-1); i < len(k.scopes); i++ {
			k.scopes[i] = k.pattern
		}
		depth++
	}
	return k
}

func (k endpointKey) isIn(scope uint64) bool { return slices.Contains(k.scopes[:], scope) }

const digits = "0123456789"

// isVersion reports whether a segment looks like v2 or v1.4.
func isVersion(segment []byte) bool {
	return string(bytes.TrimRight(segment, digits+".")) == "v"
}
