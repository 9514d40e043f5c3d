package http1

import (
	"bytes"
	"errors"
	"io"
	"os"
	"runtime/debug"
	"sync"
	"time"

	"grapevine/gateway/errcode"
	"grapevine/gateway/exchange"
	"grapevine/internal/base/panics"
)

// errLateHead: RFC 9110 §15.5.9.
var errLateHead = refusalFor(errcode.RequestTimeout, "The request's head did not arrive in time.")

// requestState is the state of a connection while it has a request. It is taken when the first byte arrives, and
// released when the connection becomes idle.
type requestState struct {
	c    *conn
	x    exchange.Exchange
	head RequestHead // its fields use the memory of x
	body *requestBody

	// in[from:to] has been read from the connection, but not used yet. in is page, or a larger buffer if page
	// was too small. older is the buffer with the head if in was replaced after that.
	in       []byte
	from, to int
	bodyAt   int // in may be overwritten from here on, after the head
	larger   *buffer
	older    *buffer

	// mu is held while writing anything before the final head. It guards begun and expects.
	mu      sync.Mutex
	begun   bool // the final head has been written, or is being written
	expects bool // the client waits for a 100

	skipEmptyLine bool // skip one, before a request
	parsed        bool // hasWholeRequest has parsed the head already

	broken   bool // close the connection after this exchange
	isPaused bool // the last part of the response was small, so the next one may take long

	// relayInterim is the method value of interim, created once.
	relayInterim func(status int, fields exchange.Fields)

	firstBody requestBody

	// page is borrowed, or small once a whole request has been copied there. So a small request holds little memory while it
	// waits for its backend. small is nil after shrink.
	page     []byte
	small    []byte
	borrowed *[requestPage]byte
}

// pooledState is a requestState with the memory for most requests. The large fields come last. The small fields, which
// are used while waiting for a request, then share a few pages of memory.
type pooledState struct {
	requestState
	memory exchange.Memory
	bytes  [smallRequest]byte
}

var requestStates = sync.Pool{New: func() any {
	t := new(pooledState)
	t.x.Use(&t.memory)
	t.init(nil)
	t.small = t.bytes[:]
	return &t.requestState
}}

func (t *requestState) init(page []byte) {
	t.page, t.body, t.relayInterim = page, &t.firstBody, t.interim
	t.firstBody.init(t)
	t.head.Fields = t.x.Request.Fields
}

// shrink releases t, and returns a state with the same request and no unused memory, because a tunnel keeps it for long.
// The request's head must just have been read.
func (t *requestState) shrink() *requestState {
	defer t.release()
	small := &requestState{c: t.c}
	small.x.Request.Fields = make(exchange.Fields, 0, len(t.head.Fields)+addedFields)
	small.init(bytes.Clone(bytes.TrimPrefix(t.in[:t.to], []byte("\r\n"))))
	small.in, small.to = small.page, len(small.page)
	small.from, _ = small.head.Parse(small.page, 0) // it has been valid before
	small.bodyAt = small.from
	return small
}

// addedFields is the number of fields that the gateway usually adds to a request.
const addedFields = 5

func takeRequestState(c *conn) *requestState {
	t := requestStates.Get().(*requestState)
	t.c = c
	t.borrowed = requestPages.Get().(*[requestPage]byte)
	t.page, t.in = t.borrowed[:], t.borrowed[:]
	t.skipEmptyLine, t.parsed = true, false
	return t
}

// returnPage replaces the borrowed page by the small one.
func (t *requestState) returnPage() {
	if t.borrowed != nil {
		poison(t.borrowed[:])
		requestPages.Put(t.borrowed)
		t.borrowed = nil
	}
	t.page, t.in = t.small, t.small
}

func (t *requestState) release() {
	t.from, t.to = 0, 0
	t.settle()
	t.x.Clear()
	t.c = nil
	if t.small != nil {
		t.returnPage()
		requestStates.Put(t)
	}
}

// settle releases the memory of the finished request, and moves the unused bytes to the front.
func (t *requestState) settle() {
	ahead := t.in[t.from:t.to]
	if t.older != nil {
		t.older.release()
		t.older = nil
	}
	if n := copy(t.page, ahead); n == len(ahead) {
		poison(t.page[n:])
		if t.larger != nil {
			t.larger.release()
			t.larger = nil
		}
		t.in = t.page
	} else {
		copy(t.in, ahead)
		poison(t.in[len(ahead):])
	}
	t.from, t.to = 0, len(ahead)
	t.skipEmptyLine = true
	t.head.Fields = t.x.Request.Fields[:0]
}

// enlarge replaces in by a larger buffer. The old one stays valid until settle.
func (t *requestState) enlarge() {
	b := buffers.Get().(*buffer)
	n := copy(b.b[:], t.in[t.from:t.to])
	t.older, t.larger = t.larger, b
	t.in, t.from, t.to = b.b[:], 0, n
}

// pending returns the number of bytes that have been read but not used.
func (t *requestState) pending() int { return t.to - t.from }

// readHead reads a request's head, whose first bytes have arrived. The error is a *Refusal or the connection's
// error.
func (t *requestState) readHead() error {
	if t.parsed {
		t.parsed = false
		return nil
	}
	t.c.armRead(t.c.s.headTimeout())
	err := t.parseHead()
	if inTime := t.c.restRead(); !inTime || errors.Is(err, os.ErrDeadlineExceeded) {
		return errLateHead
	}
	return err
}

func (t *requestState) parseHead() error {
	for seen := 0; ; {
		if t.headBegins() {
			n, err := t.head.Parse(t.in[t.from:t.to], seen)
			if err == nil {
				err = t.c.s.checkHead(max(n, seen))
			}
			if n > 0 || err != nil {
				t.from += n
				t.bodyAt = t.from
				return err
			}
			seen = t.pending()
		}
		if err := t.fill(); err != nil {
			return err
		}
	}
}

// hasWholeRequest reports whether a complete request has arrived, so that the response needs nothing more from
// the client.
func (t *requestState) hasWholeRequest() bool {
	if !t.headBegins() {
		return false
	}
	in := t.in
	isSmall := t.to <= len(t.small)
	if isSmall {
		copy(t.small, t.in[:t.to])
		in = t.small
	}
	n, err := t.head.Parse(in[t.from:t.to], 0)
	if n == 0 || err != nil || t.c.s.checkHead(n) != nil {
		return false // readHead will return the error
	}
	t.from += n
	t.bodyAt = t.from
	t.parsed = t.head.Framing == ByChunks || t.head.ContentLength > int64(t.pending()) || t.asksForUpgrade()
	if isSmall && !t.parsed {
		t.returnPage()
	}
	return !t.parsed
}

func (t *requestState) asksForUpgrade() bool { return t.head.Upgrade != "" || t.head.protocol != nil }

// headBegins skips one empty line before a request (RFC 9112 §2.2), and reports whether there is something after
// it.
func (t *requestState) headBegins() bool {
	in := t.in[t.from:t.to]
	if t.skipEmptyLine && len(in) > 1 {
		t.skipEmptyLine = false
		if in[0] == '\r' && in[1] == '\n' {
			t.from += 2
		}
	}
	return t.pending() > 0 && (!t.skipEmptyLine || in[0] != '\r')
}

func (t *requestState) fill() error {
	if t.to == len(t.in) {
		t.enlarge()
	}
	n, err := t.c.Read(t.in[t.to:])
	t.to += n
	if n > 0 {
		return nil
	}
	return err
}

// refill reads more bytes of a body when all earlier ones have been used.
func (t *requestState) refill() error {
	const least = 1 << 10
	if t.from, t.to = t.bodyAt, t.bodyAt; len(t.in)-t.bodyAt < least {
		t.enlarge()
		t.bodyAt = 0
	}
	return t.fill()
}

func (t *requestState) exchange() nextStep {
	t.fillExchange()
	t.handle()
	if t.x.Response.Status == 101 && t.x.Response.Tunnel != nil && t.x.Request.Upgrade != "" {
		t.body.stop()
		if t.body.wasReadToEnd() {
			return relayConn
		}
		t.x.Response.Tunnel.Close()
		t.x.Fail(exchange.Problem{Status: errSwitchedEarly.Status, Code: errSwitchedEarly.Code, Detail: "The backend " + errSwitchedEarly.Detail + "."})
	}
	p, err := t.answer()
	if t.head.Framing != NoBody {
		t.body.stop()
	}
	t.x.Finish(err)
	t.c.renewContext()
	switch {
	case err != nil && p.framing == ByClose: // only a reset shows the client that the body is incomplete
		return resetConn
	case tooSlow(err): // the kernel would keep the unsent bytes until the client reads them
		return resetConn
	case err != nil: // earlier responses may still be on their way
		return lingerThenClose
	case !p.keep && t.body.wasReadToEnd() && t.pending() == 0 && !t.head.KeepAlive:
		return closeConn // the client announced that it will send no more
	case !p.keep || !t.body.drain():
		return lingerThenClose
	}
	t.settle()
	t.c.loop.countRequest()
	return awaitRequest
}

func (t *requestState) fillExchange() {
	x, h, c := &t.x, &t.head, t.c
	life := c.exchangeCtx.Load()
	x.Reset(life)
	x.Canceler = life
	life.exchange.Store(x)
	x.Started = time.Now()
	r := &x.Request
	r.Fields = h.Fields
	r.Method, r.Target, r.Authority, r.Trailers, r.Upgrade = h.Method, h.Target, h.Authority, h.Trailers, h.Upgrade
	r.Scheme, r.Peer, r.Client, r.Certificate, r.TLS, r.ServerName = c.scheme, c.peer, c.peer.Addr(), c.cert, c.presented, c.sni
	r.Conn, r.Protocol, r.OtherUpgrade = &c.shared, "1.1", h.protocol
	if h.Minor == 0 {
		r.Protocol = "1.0"
	}
	if h.Minor == 1 {
		x.Interim = t.relayInterim // HTTP/1.0 has no 1xx responses (RFC 9110 §15.2)
	}
	t.begun, t.broken, t.expects = false, false, h.ExpectContinue
	c.used = true
	if t.body = t.body.reuse(); t.body.begin() {
		r.Body, r.ContentLength, r.Abandon = t.body, h.ContentLength, t.body.abandonRead
		r.Expects = h.ExpectContinue
	}
}

func (t *requestState) handle() {
	defer t.recoverHandler()
	t.c.beginWait()
	t.c.s.Handler.Serve(&t.x)
	t.c.endWait()
}

func (t *requestState) recoverHandler() {
	if cause := recover(); cause != nil {
		panics.Recovered(cause)
		t.c.endWait()
		t.logPanic(cause)
		t.broken = true
		t.x.Fail(errcode.InternalError.Problem("The gateway could not serve the request."))
	}
}

func (t *requestState) logPanic(cause any) {
	t.c.s.logger().Error("request panicked", "route", t.x.Route, t.x.LogIDs(), "err", cause, "stack", string(debug.Stack()))
}

func (t *requestState) refuse(r *Refusal) nextStep {
	t.x.Reset(t.c.exchangeCtx.Load())
	t.x.Started = time.Now()
	t.begun, t.broken, t.expects = false, true, false
	t.body = t.body.reuse()
	t.x.Request.Peer, t.x.Request.Client = t.c.peer, t.c.peer.Addr()
	problem := exchange.Problem{Status: r.Status, Code: r.Code, Detail: r.Detail}
	if refuse := t.c.s.Refuse; refuse != nil {
		refuse(&t.x, problem)
	} else {
		t.x.Fail(problem)
	}
	_, err := t.answer()
	t.x.Finish(err)
	t.c.renewContext()
	if err == nil && r != errLateHead {
		return lingerThenClose
	}
	return closeConn
}

// linger closes a connection whose client may still be sending. An immediate close would reset it, and the
// client could lose the response (RFC 9112 §9.6).
func (t *requestState) linger() {
	c := t.c
	if !c.closeWrite() {
		return
	}
	trash := pages.Get().(*page)
	defer trash.release()
	timeout := lingerFor
	if t.body.wasReadToEnd() && t.pending() == 0 {
		timeout = lingerShort
	}
	_ = c.conn.SetReadDeadline(time.Now().Add(timeout)) // fails only if the connection is closed
	for heard := 0; heard < maxLinger; {
		n, err := c.Read(trash.b[:])
		if heard += n; n == 0 || err != nil {
			return
		}
	}
}

func unexpected(err error) error {
	if err == io.EOF {
		return io.ErrUnexpectedEOF
	}
	return err
}
