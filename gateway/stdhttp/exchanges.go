package stdhttp

import (
	"context"
	"net/netip"
	"sync"

	"grapevine/gateway/exchange"
	"grapevine/internal/base/percpu"
)

// Exchanges holds the exchanges in progress of a Adapter. The zero value is ready to use. It must not be copied.
type Exchanges struct{ shards percpu.Shards[cancelers] }

type cancelers struct {
	// mu guards all.
	mu  sync.Mutex
	all map[*canceler]struct{}
}

// Abort ends the exchanges for which match returns true, and returns their number. If a response has not begun,
// the handler can still respond with an error. A response that has begun is cut off. by and client are the
// arguments of Exchange.Hold; exchanges without Hold are not ended. match must be fast.
func (e *Exchanges) Abort(match func(by any, client netip.Addr) bool) (aborted int) {
	for s := range e.shards.All {
		s.mu.Lock()
		for l := range s.all {
			if l.abort(match) {
				aborted++
			}
		}
		s.mu.Unlock()
	}
	return aborted
}

// InProgress returns the number of exchanges that have neither ended nor been aborted.
func (e *Exchanges) InProgress() (n int) {
	for s := range e.shards.All {
		s.mu.Lock()
		for l := range s.all {
			if !l.Aborted() {
				n++
			}
		}
		s.mu.Unlock()
	}
	return n
}

// begin adds an exchange until end is called. Its context ends with parent, or by Abort.
func (e *Exchanges) begin(parent context.Context) (ctx context.Context, l exchange.Canceler, end func()) {
	if e == nil {
		return parent, nil, func() {}
	}
	ctx, cancel := context.WithCancel(parent)
	own, s := &canceler{cancel: cancel}, e.shards.Local()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.all == nil {
		s.all = map[*canceler]struct{}{}
	}
	s.all[own] = struct{}{}
	return ctx, own, func() {
		s.mu.Lock()
		delete(s.all, own)
		s.mu.Unlock()
		cancel()
	}
}

type canceler struct {
	cancel context.CancelFunc

	// mu guards the fields below.
	mu      sync.Mutex
	by      any // nil if Hold was not called
	client  netip.Addr
	aborted bool
}

// Hold implements exchange.Canceler.
func (l *canceler) Hold(by any, client netip.Addr) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.by, l.client = by, client
}

// Aborted implements exchange.Canceler.
func (l *canceler) Aborted() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.aborted
}

// Cut implements exchange.Canceler.
func (l *canceler) Cut() { l.abort(func(any, netip.Addr) bool { return true }) }

func (l *canceler) abort(match func(by any, client netip.Addr) bool) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.by == nil || l.aborted || !match(l.by, l.client) {
		return false
	}
	l.aborted = true
	l.cancel()
	return true
}
