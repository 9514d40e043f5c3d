package upstream

import (
	"slices"
	"sync"
	"sync/atomic"

	"grapevine/gateway/exchange"
	"grapevine/gateway/upstream/breaker"
)

// The breaker of the profile opens only if nothing succeeds. Even then, one busy endpoint may be all that fails, and it would get
// all trials. So each kind of request gets an extra trial in each break, and any success closes the breaker.

// Limits of the extra trials.
const (
	maxTrialsInBreak = 64
	maxTrialsAtOnce  = 8
)

// extraTrials are the requests that pass the profile's breaker while it is open.
type extraTrials struct {
	unreached atomic.Bool // the last failed request reached no destination, so no other would

	mu      sync.Mutex // guards the fields below
	tried   []uint64   // the kinds that have had a trial in this break
	running int
}

// kindOf hashes the method, the path and the length of the body. The length tells apart most operations of a service with one path.
func kindOf(r *exchange.Request) uint64 { return hashOf(r) + uint64(r.ContentLength) }

// isDue needs e.mu.
func (e *extraTrials) isDue(kind uint64) bool {
	hasRoom := e.running < maxTrialsAtOnce && len(e.tried) < maxTrialsInBreak
	return hasRoom && !e.unreached.Load() && !slices.Contains(e.tried, kind)
}

// wouldAdmit reports whether a request would get a trial. e may be nil.
func (e *extraTrials) wouldAdmit(r *exchange.Request) bool {
	if e == nil {
		return false
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.isDue(kindOf(r))
}

// begin reports whether a request gets a trial, after which the caller must call end. e may be nil.
func (e *extraTrials) begin(r *exchange.Request) bool {
	if e == nil {
		return false
	}
	kind := kindOf(r)
	e.mu.Lock()
	defer e.mu.Unlock()
	if !e.isDue(kind) {
		return false
	}
	e.tried = append(e.tried, kind)
	e.running++
	return true
}

func (e *extraTrials) end() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.running--
}

// renew gives each kind a further trial.
func (e *extraTrials) renew() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.tried = nil
}

// observeForProfile takes the outcome of each request that has passed the breaker.
func (g *clusterBreaker) observeForProfile(x *exchange.Exchange, outcome breaker.Outcome) {
	switch {
	case g.extra == nil:
	case outcome == breaker.Failure:
		g.extra.unreached.Store(unreached(x))
	case outcome == breaker.Success && g.Tripped():
		g.closeAfterSuccess()
	}
}

// closeAfterSuccess waits for more than one success only if an operator has written halfOpenRequests.
func (b *liveBreaker) closeAfterSuccess() {
	if b.recovered.Add(1) != int64(b.Policy().Probes) {
		return
	}
	b.Reset()
	b.countSuccess() // so that it stays closed for a window
}
