package upstream

import (
	"context"
	"slices"
	"sync"
	"time"

	"grapevine/gateway/errcode/failure"
	"grapevine/gateway/exchange"
	"grapevine/gateway/protocol/attempt"
	"grapevine/internal/base/clock"
)

// A request whose destination is silent for half of its time dials the others too. It gives up its attempt only when one of them
// has connected first. See docs/design/backends.md#hosts-that-vanish.

const (
	// minSilence is the least time after which silence counts against a destination. TCP repeats a lost SYN after a second
	// (RFC 6298 §2.1).
	minSilence = time.Second
	// alternativeDelay is how long to wait for one alternative before the next is dialed too (RFC 8305 §5).
	alternativeDelay = 250 * time.Millisecond
	// maxAlternatives limits the destinations that one attempt considers.
	maxAlternatives = 32
)

// failover is the attempt.Watcher of an attempt.
type failover struct {
	request attempting    // a copy, so that the original stays on the stack
	at      int           // index of the attempt's destination
	start   time.Duration // clock.Elapsed when the attempt began
	began   time.Duration // clock.Elapsed when the last wait began
	failed  bool          // the last wait has ended without a connection

	timer     *time.Timer // starts the search; nil if there is none
	cancel    context.CancelFunc
	searching sync.WaitGroup
	found     alternative // valid after End
}

// alternative is a destination that has accepted a connection.
type alternative struct {
	to   *Destination
	left time.Duration // the time that the request has for it
}

var failovers = sync.Pool{New: func() any { return new(failover) }}

// roundTrip makes an attempt that begins at start. If it ends while it waits for a connection, waited is positive, and t.reachable
// may be set.
func (t *attempting) roundTrip(to transport, at int, b *bounds, start time.Duration) (waited time.Duration, err error) {
	f := failovers.Get().(*failover)
	f.request = *t
	f.at, f.start = at, start
	attempt.Current.Set(t.x, f)
	if t.c.Planned.Policy.FinishAbandoned {
		err = t.c.roundTripToEnd(to, t.x, *b)
	} else {
		err = to.RoundTrip(t.x, *b)
	}
	attempt.Current.Set(t.x, nil)
	if f.failed && err != nil {
		waited = max(clock.Elapsed()-f.began, 1)
		if f.found.to != nil && failure.PhaseOf(err) == exchange.PhaseConnect {
			t.reachable = f.found
			err = t.c.destinations[at].connectTimeout()
		}
	}
	*f = failover{}
	failovers.Put(f)
	return waited, err
}

func (d *Destination) connectTimeout() error {
	return &exchange.AttemptError{Phase: exchange.PhaseConnect, Destination: d.address, Err: exchange.ErrTimeout}
}

// Begin implements attempt.Watcher.
func (f *failover) Begin() context.Context {
	t := &f.request
	f.began = clock.Elapsed()
	left := f.timeLeft()
	timeout := max(left/2, minSilence)
	if !t.policy.defaultConnect || len(t.c.destinations) == 1 || timeout >= t.policy.bounds.Connect {
		return t.x.Context()
	}
	ctx, cancel := context.WithCancel(t.x.Context())
	f.cancel = cancel
	f.searching.Add(1)
	f.timer = time.AfterFunc(timeout, func() {
		defer f.searching.Done()
		f.search(ctx, left/2)
	})
	return ctx
}

// End implements attempt.Watcher.
func (f *failover) End(err error) {
	f.failed = err != nil
	if f.timer == nil {
		return
	}
	if f.timer.Stop() {
		f.searching.Done()
	}
	f.cancel()
	f.searching.Wait()
	f.timer = nil
}

// timeLeft returns the time for this attempt and all further ones.
func (f *failover) timeLeft() time.Duration {
	t := &f.request
	left := t.policy.total - (clock.Elapsed() - f.start)
	if !t.deadline.IsZero() {
		left = time.Until(t.deadline)
	}
	if ofCall, ok := t.x.TimeLeft(); ok {
		return min(left, ofCall)
	}
	return left
}

// search dials the alternatives while the attempt's destination is silent. The first that connects ends the wait, and gets
// the time left, however long that has taken.
func (f *failover) search(ctx context.Context, left time.Duration) {
	own := &f.request.c.destinations[f.at].pool.client().connector
	var first sync.Once
	for d := range f.alternatives {
		if ctx.Err() != nil || !own.isSilent(f.began) {
			return
		}
		ended := make(chan struct{})
		f.searching.Go(func() {
			defer close(ended)
			if d.pool.client().connector.dialAhead(ctx) && own.isSilent(f.began) {
				first.Do(func() { f.found = alternative{d, left} })
				f.cancel()
			}
		})
		select {
		case <-ended:
		case <-time.After(alternativeDelay):
		}
	}
}

// alternatives yields the untried destinations that could take the request now, in the order of retries.
func (f *failover) alternatives(yield func(*Destination) bool) {
	t := &f.request
	seen := append(slices.Clone(t.tried), f.at)
	for range maxAlternatives {
		next := t.l.after(seen, &t.x.Request)
		if next < 0 {
			return
		}
		seen = append(seen, next)
		d := t.c.destinations[next]
		grade := t.c.grade(d)
		usable := grade < gradeBad || (grade == gradeBad && t.l.panics)
		full := t.c.maxConnections() > 0 && d.load.Now() >= t.c.maxConnections()
		if usable && !full && !yield(d) {
			return
		}
	}
}
