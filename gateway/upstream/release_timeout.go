package upstream

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/gateway/protocol/attempt"
	"grapevine/internal/base/sleep"
)

// During a release, a request has its hold and one and a half timeouts, whether it waits in the line or in the service's backlog.
// See docs/design/backends.md#the-release.

// timeInRelease returns how much of that time is left, or 0 if only the timeout applies.
func (c *Cluster) timeInRelease(x *exchange.Exchange, w *Policy) time.Duration {
	if c.state.unfinished.Load() == 0 || w.includesWait {
		return 0
	}
	r := c.state.release.Load()
	if w.turn != nil {
		r = w.turn.release
	}
	_, hasDeadline := x.TimeLeft()
	isTrial := c.breaker != nil && c.breaker.Tripped()
	hasBegun := r != nil && r.began.Load() != nil
	if hasDeadline || isTrial || !hasBegun {
		return 0
	}
	return time.Duration(r.hold.Load()) + w.overtime() + w.total - x.Queued - x.Upstream
}

// extension is the transport of one attempt that may exceed its timeout while the destination answers other requests.
type extension struct {
	transport
	client *poolClient
	limit  time.Duration
	dials  attempt.Watcher

	sending atomic.Int32              // the unfinished steps before the timeout begins: connecting and uploading
	sentAt  atomic.Pointer[time.Time] // when the last of them has ended
}

func (e *extension) RoundTrip(x *exchange.Exchange, b bounds) error {
	e.client.extensions.Add(1)
	defer e.client.extensions.Add(-1)
	e.client.answeredAt.CompareAndSwap(nil, new(time.Time))
	e.sentAt.Store(new(time.Now()))
	e.dials = attempt.Current.Get(x)
	attempt.Current.Set(x, e)
	if r := &x.Request; r.Body != nil && r.ContentLength != 0 {
		e.sending.Add(1)
		r.Body = &watchedBody{from: r.Body, left: r.ContentLength, ended: sync.OnceFunc(e.endStep)}
	}
	defer x.SetContext(x.Context())
	ctx, cancel := context.WithCancel(x.Context()) // after a response, it ends with the exchange
	x.SetContext(ctx)

	waiting, stop := context.WithCancel(ctx)
	timedOut := make(chan bool, 1)
	go func(timeout time.Duration) { timedOut <- e.cancelAfterSilence(waiting, timeout, cancel) }(b.Timeout)
	b.Timeout = e.limit
	err := e.transport.RoundTrip(x, b)
	stop()
	if !<-timedOut {
		return err
	}
	dropLateResponse(x)
	return &exchange.AttemptError{Phase: exchange.PhaseTimeout, Destination: x.Destination, Err: exchange.ErrTimeout}
}

// cancelAfterSilence calls cancel when the destination has had the request for timeout, and has answered no other for as long.
// It returns false if ctx ends before.
func (e *extension) cancelAfterSilence(ctx context.Context, timeout time.Duration, cancel func()) bool {
	for silence := time.Duration(0); silence < timeout; {
		if !sleep.For(ctx, timeout-silence) {
			return false
		}
		if e.sending.Load() == 0 {
			silence = min(time.Since(*e.sentAt.Load()), time.Since(*e.client.answeredAt.Load()))
		}
	}
	cancel()
	return true
}

// Begin implements attempt.Watcher.
func (e *extension) Begin() context.Context {
	e.sending.Add(1)
	return e.dials.Begin()
}

// End implements attempt.Watcher.
func (e *extension) End(err error) {
	e.dials.End(err)
	e.endStep()
}

func (e *extension) endStep() {
	e.sentAt.Store(new(time.Now()))
	e.sending.Add(-1)
}
