package http1

import (
	"context"
	"errors"
	"io"
	"sync"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/gateway/protocol/attempt"
	"grapevine/gateway/protocol/eventloop"
)

// upstreamAttempt is one exchange with a destination. It is also the response's body, and lives until that is closed.
type upstreamAttempt struct {
	u      *Upstream
	x      *exchange.Exchange
	bounds exchange.Bounds
	task   *eventloop.Task // nil outside a loop

	link *link // nil before connecting, and when it is no longer needed
	// reused means that the link has served another exchange before.
	reused bool
	// unwatch stops watching for the client to leave. It returns false if the client has left.
	unwatch func() bool
	sender  *sender // nil if the request was sent in one piece

	expects100 bool // wait for the destination's 100 (Continue) before sending the body
	connected  bool // there has been a connection to the destination
	bodyRead   bool // the request's body has been read
	wrote      bool // a byte of the request has been written
	answered   bool // a byte of the response has arrived
	writeErr   error

	// page contains the request's head and the beginning of its body, and later the response's. It is nil while
	// waiting for the response after the request has been sent.
	page *page
	buf  []byte // page's memory, or a larger buffer if that was too small
	// sealed contains the encrypted request until it has been sent.
	sealed *page
	out    int // the request is buf[:out], until the page is released
	sent   int // number of body bytes in it, for a body with a length
	from   int // the unread bytes of the response are buf[from:to]
	to     int

	// bodyAt is the position of the response's body in buf, after the head.
	bodyAt  int
	head    ResponseHead
	keep    bool // the link can be used for another exchange
	body    Framing
	left    int64 // remaining bytes, for ByLength
	chunks  ChunkedDecoder
	drained bool  // ReadNow has emptied the socket
	err     error // returned by all further reads

	// timeout is the time limit of the current call to ReadWithin, or 0 during other reads. silence is how long the
	// destination has sent nothing during consecutive calls to ReadWithin.
	timeout, silence time.Duration
}

// attempts holds finished attempts for reuse.
var attempts = sync.Pool{New: func() any { return new(upstreamAttempt) }}

func newAttempt(u *Upstream, x *exchange.Exchange, b exchange.Bounds) *upstreamAttempt {
	a := attempts.Get().(*upstreamAttempt)
	a.u, a.x, a.bounds, a.task = u, x, b, taskOf(x)
	a.chunks.lenient = true
	return a
}

func (a *upstreamAttempt) takePage() {
	a.page = pages.Get().(*page)
	a.buf, a.head.Fields = a.page.b[:], a.page.fields[:0]
}

func (a *upstreamAttempt) dropPage() {
	if a.page != nil {
		a.page.release()
	}
	a.page, a.buf, a.head.Fields = nil, nil, nil
	a.dropSealed()
}

func (a *upstreamAttempt) dropSealed() {
	if a.sealed != nil {
		a.sealed.release()
		a.sealed = nil
	}
}

// run sends the request and waits for the response's head.
func (a *upstreamAttempt) run() error {
	a.expects100 = a.shouldExpect100()
	if err := a.writeHead(); err != nil {
		a.connected = true // not the destination's fault
		return err
	}
	whole, err := true, errUnusable
	if a.repeatable() && a.x.OnReached == nil { // tryIdle learns only later whether its link was still open
		err = a.tryIdle()
	}
	if err == errUnusable {
		if whole, err = a.prepare(); err != nil {
			return err
		}
		err = a.try(whole)
	}
	if err != nil && a.mayRepeat(err) {
		err = a.repeat(whole)
	}
	return err
}

// prepare connects, and appends the part of the body that can be sent with the head. whole is true if nothing else
// must be sent. The body is read last, so that another destination can get the request if there is no connection.
func (a *upstreamAttempt) prepare() (whole bool, err error) {
	if err := a.connect(); err != nil || a.expects100 {
		return false, err
	}
	return a.fillFirst()
}

func (a *upstreamAttempt) writeHead() error {
	a.takePage()
	head, err := a.appendHead()
	if a.expects100 && err == nil {
		head = append(head[:len(head)-len("\r\n")], expectContinue...)
	}
	a.buf, a.out = head[:cap(head)], len(head)
	return err
}

// appendHead appends the request's head. An HTTP/1.0 request may have no authority, but an HTTP/1.1 request must
// have one: then it is the destination's.
func (a *upstreamAttempt) appendHead() ([]byte, error) {
	r := &a.x.Request
	if len(r.Authority) > 0 {
		return AppendRequestHead(a.buf[:0], r)
	}
	r.Authority = a.u.host
	head, err := AppendRequestHead(a.buf[:0], r)
	r.Authority = nil
	return head, err
}

// connect takes an idle connection, or opens one.
func (a *upstreamAttempt) connect() (err error) {
	if a.takeIdle() {
		return nil
	}
	a.dropPage() // in a burst, thousands of requests connect at the same time
	if a.u.handshakes == nil {
		err = attempt.Wait(a.x, a.dial)
	} else {
		err = attempt.Wait(a.x, a.dialInTurn)
	}
	if err != nil {
		return err
	}
	return a.writeHead()
}

func (a *upstreamAttempt) takeIdle() bool {
	l := a.u.pool.take(a.task.Loop(), !a.repeatable() && !a.u.pool.dedicated)
	if l != nil {
		a.reused = true
		a.useLink(l)
	}
	return l != nil
}

func (a *upstreamAttempt) dialInTurn(ctx context.Context) error {
	left, err := a.u.handshakes.await(ctx, a.bounds)
	if err != nil {
		return err
	}
	if !a.takeIdle() { // one may have become idle meanwhile
		err = a.dialWithin(ctx, left)
	}
	a.u.handshakes.end(err == nil)
	return err
}

func (a *upstreamAttempt) dial(ctx context.Context) error { return a.dialWithin(ctx, a.bounds.Connect) }

func (a *upstreamAttempt) dialWithin(ctx context.Context, bound time.Duration) error {
	l, err := a.u.connect(ctx, bound)
	if err != nil {
		return err
	}
	a.useLink(l)
	return nil
}

// useLink starts to use a link. The use ends with release.
func (a *upstreamAttempt) useLink(l *link) {
	a.link, a.connected = l, true
	ctx := a.x.Context()
	if w, ok := ctx.(watchable); ok {
		a.unwatch = w.AfterFunc(l.leave)
	} else if ctx.Done() != nil {
		a.unwatch = context.AfterFunc(ctx, l.leave)
	}
}

// watchable is a context with an AfterFunc method, which the package context uses too. A server's context may
// implement it without allocations.
type watchable interface {
	AfterFunc(func()) (stop func() bool)
}

// try sends the request on the link and waits for the response's head.
func (a *upstreamAttempt) try(whole bool) error {
	if !a.link.rawIO.unchecked {
		a.x.MarkReached()
	}
	if !whole {
		a.beforeBlocking()
	}
	send := a.send
	if a.expects100 {
		send = a.sendHead
	}
	if err := send(whole); err != nil {
		return err
	}
	return a.awaitHead()
}

// mayRepeat reports whether the request can be sent again on a new connection.
func (a *upstreamAttempt) mayRepeat(err error) bool {
	switch {
	case !a.reused || a.answered || a.link.due.Load() < 0 || a.link.cause(err) == exchange.ErrTimeout:
		return false
	case !a.wrote:
		return a.sender == nil
	}
	isUnchanged := !a.bodyRead && a.sender == nil
	return isUnchanged && exchange.IsIdempotent(a.x.Request.Method) && attempt.MayResendAfterLoss(a.x)
}

// repeatable reports whether the request can be sent again if a reused connection ends
// before the response. mayRepeat decides this after an actual failure.
func (a *upstreamAttempt) repeatable() bool {
	return a.x.Request.Body == nil && exchange.IsIdempotent(a.x.Request.Method)
}

func (a *upstreamAttempt) repeat(whole bool) error {
	a.keep = false
	a.release()
	if a.wrote || a.page == nil { // the page was released, and the request has no body
		a.dropPage()
		if err := a.writeHead(); err != nil {
			return err
		}
	}
	a.reused, a.wrote, a.writeErr = false, false, nil
	a.connected = a.bodyRead // if false, the caller may try another destination
	var err error
	if a.connected {
		err = a.dial(a.x.Context())
	} else {
		err = attempt.Wait(a.x, a.dial)
	}
	if err != nil {
		return err
	}
	return a.try(whole)
}

// failure returns the phase and the cause of a failed attempt. It must be called before end.
func (a *upstreamAttempt) failure(err error) (exchange.Phase, error) {
	if a.link != nil {
		err = a.link.cause(err)
	}
	timedOut := errors.Is(err, exchange.ErrTimeout)
	stalled, bodyErr := a.sender.failure()
	switch {
	case timedOut && stalled:
		return exchange.PhaseRequestBody, err
	case timedOut && a.connected:
		return exchange.PhaseTimeout, err
	case !timedOut && (err == errGone || a.x.Context().Err() != nil):
		if phase := a.x.Ended(); phase == exchange.PhaseAborted {
			return phase, errAborted
		}
		return exchange.PhaseClientGone, errGone
	case !a.connected:
		return exchange.PhaseConnect, err
	case bodyErr != nil:
		return exchange.PhaseRequestBody, bodyErr
	}
	if broken, ok := errors.AsType[*requestBodyError](err); ok {
		return exchange.PhaseRequestBody, broken.err
	}
	if err == io.EOF && a.writeErr != nil {
		err = a.writeErr
	}
	return exchange.PhaseExchange, err
}

// release returns the link to the pool if it can be reused, and closes it otherwise.
func (a *upstreamAttempt) release() {
	l := a.link
	if l == nil {
		return
	}
	a.link = nil
	still := a.unwatch == nil || a.unwatch()
	a.unwatch = nil
	if still && a.keep && a.from == a.to && a.sender.sentAll() && l.clearDeadline() && l.reset() && l.isDrained() {
		a.u.pool.put(l)
		return
	}
	a.u.pool.drop(l)
}

func (a *upstreamAttempt) end() {
	a.keep = false
	a.release()
	a.sender.abandon()
	a.dropPage()
	chunks, trailers := a.chunks, a.head.Trailers[:0]
	chunks.Reset()
	a.forget()
	a.head.Trailers, a.chunks = trailers, chunks
	attempts.Put(a)
}

func (a *upstreamAttempt) forget() {
	a.u, a.x, a.task, a.link, a.unwatch, a.sender = nil, nil, nil, nil, nil, nil
	a.expects100 = false
	a.reused, a.connected, a.bodyRead, a.wrote, a.answered, a.keep = false, false, false, false, false, false
	a.writeErr, a.err = nil, nil
	a.timeout, a.silence = 0, 0
	a.out, a.sent, a.from, a.to, a.left, a.bodyAt, a.body = 0, 0, 0, 0, 0, 0, NoBody
	a.head = ResponseHead{}
}
