// Package reqctx implements the context of a request, with few allocations.
package reqctx

import (
	"context"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"
)

// Context is a context.Context that can be reused for several requests, one after another. The standard library's
// contexts would need allocations for each request, even if nothing uses the context. Context also implements
// exchange.Canceler.
//
// If Done or Err was called, the context is not reused for the next request. The caller may have kept the context,
// which must then stay canceled. A call of AfterFunc doesn't prevent reuse, because its function is called only once.
type Context struct {
	// mu guards the fields below.
	mu       sync.Mutex
	err      error         // nil until the context ends
	done     chan struct{} // created by the first Done
	observed bool
	first    func()   // first function passed to AfterFunc, stored without an allocation
	more     []*after // other functions passed to AfterFunc
	// by and client are set by Hold. by is nil if Hold was not called.
	by      any
	client  netip.Addr
	aborted atomic.Bool // set by Abort; written under mu

	stopFirst func() bool // method value of forgetFirst, created only once to save allocations
}

type after struct{ f func() }

// New returns a context that has not ended.
func New() *Context {
	l := new(Context)
	l.Init()
	return l
}

// Init prepares a zero Context for use. Call it once, before all other methods.
func (l *Context) Init() { l.stopFirst = l.forgetFirst }

// Deadline returns false: there is no deadline.
func (l *Context) Deadline() (time.Time, bool) { return time.Time{}, false }

// Value returns nil: there are no values.
func (l *Context) Value(any) any { return nil }

// Done returns a channel that is closed when the context ends. The context ends when the client closes the connection
// or cancels the request, when the request has finished, or when Abort ends it.
func (l *Context) Done() <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.observed = true
	if l.done == nil {
		l.done = make(chan struct{})
		if l.err != nil {
			close(l.done)
		}
	}
	return l.done
}

// WillBlock implements exchange.WillBlock. It does nothing.
func (l *Context) WillBlock() {}

// Err returns nil until the context ends, and then context.Canceled.
func (l *Context) Err() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.observed = true
	return l.err
}

// AfterFunc calls f in a new goroutine when the context ends. If a context is derived from this one, package
// context calls AfterFunc, and so needs no goroutine that waits for the end. stop must be called at most once,
// and only before the request has finished. A later call could remove a function that another call of AfterFunc
// has added.
func (l *Context) AfterFunc(f func()) (stop func() bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.err != nil:
		go f()
		return func() bool { return false }
	case l.first == nil:
		l.first = f
		return l.stopFirst
	}
	a := &after{f}
	l.more = append(l.more, a)
	return func() bool { return l.forget(a) }
}

func (l *Context) forgetFirst() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	there := l.first != nil
	l.first = nil
	return there
}

func (l *Context) forget(a *after) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	there := a.f != nil
	a.f = nil
	return there
}

// End cancels the context.
func (l *Context) End() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.endLocked()
}

func (l *Context) endLocked() {
	if l.err != nil {
		return
	}
	l.err = context.Canceled
	if l.done != nil {
		close(l.done)
	}
	if l.first != nil {
		go l.first()
		l.first = nil
	}
	for _, a := range l.more {
		if a.f != nil {
			go a.f()
			a.f = nil
		}
	}
	l.more = nil
}

// Renew cancels the context. Call it when the request has finished. again reports whether the context can be reused for
// another request.
func (l *Context) Renew() (again bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	gone := l.err != nil
	l.by = nil
	l.endLocked()
	if l.observed || gone || l.aborted.Load() {
		return false
	}
	l.err = nil
	return true
}

// Hold implements exchange.Canceler.
func (l *Context) Hold(by any, client netip.Addr) {
	l.mu.Lock()
	l.by, l.client = by, client
	l.mu.Unlock()
}

// HasOwner reports whether Hold was called for the present request.
func (l *Context) HasOwner() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.by != nil
}

// Aborted implements exchange.Canceler.
func (l *Context) Aborted() bool { return l.aborted.Load() }

// Cut implements exchange.Canceler.
func (l *Context) Cut() { l.Abort(func(any, netip.Addr) bool { return true }, true) }

// Abort marks the request as aborted if match returns true for the arguments of Hold. This means that the
// gateway ends the request early. If cut is set, Abort also ends the context. It reports whether it has marked
// the request. If Hold was not called for the request, Abort does nothing and returns false. Abort and Renew
// use the same lock, so that Abort can't end the next request by mistake.
func (l *Context) Abort(match func(by any, client netip.Addr) bool, cut bool) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.by == nil || l.aborted.Load() || l.err != nil || !match(l.by, l.client) {
		return false
	}
	l.aborted.Store(true)
	if cut {
		l.endLocked()
	}
	return true
}
