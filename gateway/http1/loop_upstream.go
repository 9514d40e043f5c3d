package http1

import (
	"time"

	"grapevine/gateway/exchange"
	"grapevine/gateway/protocol/eventloop"
)

// taskOf returns the task that serves x, or nil. A step's own exchange, such as one for forward
// authentication, may run in any goroutine, so it has no task.
func taskOf(x *exchange.Exchange) *eventloop.Task {
	ctx, ok := x.Context().(*requestContext)
	if !ok {
		return nil
	}
	if ctx.exchange.Load() != x {
		ctx.wire.beforeBlocking()
		return nil
	}
	return ctx.wire.loop.task.Load()
}

// beforeBlocking must be called before the attempt waits for its link, except for the first bytes of the response to a
// request that was sent in one piece.
func (a *upstreamAttempt) beforeBlocking() {
	if ctx, ok := a.x.Context().(*requestContext); ok {
		ctx.wire.beforeBlocking()
	}
	a.link.socket.Leave()
}

// sendAndReadInLoop is like sendAndRead for an attempt that runs in a task.
func (l *link) sendAndReadInLoop(a *upstreamAttempt, request []byte) (sent, n int, err error) {
	if l.exact {
		l.interruptAfter(a.bounds.Timeout)
		defer l.timer.Stop()
	}
	t := &l.rawIO
	t.a, t.in, t.n, t.err = a, nil, 0, nil
	result := a.task.RoundTrip(&l.socket, request, t.dropPage)
	n, err = t.end(nil)
	if result == (eventloop.Result{}) {
		a.beforeBlocking()
		return l.sendAndWait(a, request)
	}
	t.unchecked = false
	switch {
	case result.Received:
		return len(request), n, err
	case result.Refused:
		return 0, 0, errUnusable
	case result.Sent < len(request):
		return l.sendThenRead(a, request, result.Sent)
	}
	if a.page == nil {
		a.takePage()
	}
	n, err = a.read(a.buf) // reports why the wait was interrupted
	return len(request), n, err
}

func (l *link) interruptAfter(d time.Duration) {
	if l.timer == nil {
		l.timer = time.AfterFunc(d, l.socket.Interrupt)
		return
	}
	l.timer.Reset(d)
}
