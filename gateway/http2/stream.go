package http2

import (
	"net/http"
	"runtime/debug"
	"sync"
	"time"

	"grapevine/gateway/errcode/failure"
	"grapevine/gateway/exchange"
	"grapevine/gateway/protocol/reqctx"
	"grapevine/internal/base/panics"
)

// stream is a request and its response. Its method run calls the handler and sends the response, in a goroutine
// of the server's workers.
type stream struct {
	c    *conn
	id   uint32
	next *stream // next stream in the same list of streamTable
	x    exchange.Exchange
	head requestHead
	ctx  *reqctx.Context
	body *requestBody

	length  int64  // Content-Length of the response, or -1
	cookies []byte // the joined values of several Cookie fields
	free    []byte // unused memory after the request's fields

	// The fields below are guarded by c.mu.

	ended      bool            // the client has sent its whole request
	begun      bool            // the response's head has been sent
	gone       bool            // nothing more can be sent: the response is complete, the stream was reset, or the client has disconnected
	trailers   exchange.Fields // the request's trailers
	expects    bool            // the client waits for a 100 (Continue) before it sends the body
	sendWindow int             // bytes that the client accepts on this stream
	canSend    sync.Cond
	blocked    bool          // a goroutine waits for canSend
	waited     time.Duration // how long the stream has been blocked since the write timeout last started again
	sent       int           // bytes sent since the write timeout last started again
	sendDue    int64         // when the write timeout expires; 0 unless the stream is blocked
	late       bool          // the write timeout has expired
	tunnel     *tunnel       // nil unless a tunnel is open or about to open

	relayInterim func(status int, fields exchange.Fields) // method value of interim, created once

	firstCtx  reqctx.Context
	firstBody requestBody
	memory    exchange.Memory
	page      [streamPage]byte // memory for the request's fields and, after them, for a small body
}

// streamPage is the size of the memory for a request's fields. Fields from an HPACK table don't use this memory,
// so it is large enough for most requests.
const streamPage = 2 << 10

var streams = sync.Pool{New: func() any {
	s := new(stream)
	s.x.Use(&s.memory)
	s.firstCtx.Init()
	s.ctx, s.body, s.relayInterim = &s.firstCtx, &s.firstBody, s.interim
	s.firstBody.init(s)
	return s
}}

func takeStream(c *conn, id uint32) *stream {
	s := streams.Get().(*stream)
	s.c, s.id = c, id
	s.canSend.L, s.body.canRead.L = &c.mu, &c.mu
	s.x.Reset(s.ctx)
	return s
}

// release returns s to the pool. Its exchange must have finished, or never have begun.
func (s *stream) release() {
	if !s.ctx.Renew() {
		s.ctx = reqctx.New()
	}
	s.body = s.body.reuse()
	s.x.Clear()
	if cap(s.cookies) > streamPage {
		s.cookies = nil
	}
	poison(s.page[:])
	s.c, s.next, s.cookies, s.free, s.trailers = nil, nil, s.cookies[:0], nil, nil
	s.ended, s.begun, s.gone, s.expects, s.late = false, false, false, false, false
	s.waited, s.sent, s.sendDue = 0, 0, 0
	streams.Put(s)
}

// prepare sets up the exchange after the request's head was decoded. c.mu is held.
func (s *stream) prepare() {
	c, x := s.c, &s.x
	c.s.pacer.started()
	s.sendWindow = c.streamWindow
	x.Canceler, x.Started = s.ctx, time.Now()
	if s.head.refusal != nil {
		x.Reset(s.ctx)
		if x.Started = time.Now(); s.head.grpc { // its client only understands a gRPC status
			x.Request.Method = http.MethodPost
			x.Request.Fields.Add("Content-Type", []byte("application/grpc"))
		}
	} else {
		x.Interim = s.relayInterim
	}
	r := &x.Request
	r.Scheme, r.Protocol, r.Certificate, r.TLS, r.ServerName = c.scheme, "2", c.cert, c.presented, c.sni
	r.Peer, r.Client = c.peer, c.peer.Addr()
	if s.ended {
		return
	}
	s.body.begin(s.head.length)
	if s.head.refusal == nil && !s.head.websocket {
		s.expects = s.head.expects
		r.Body, r.ContentLength, r.Expects, r.Abandon = s.body, s.head.length, s.expects, s.body.abandonRead
	}
}

// end cancels the request, for example because the client has reset the stream or has disconnected. c.mu is
// held.
func (s *stream) end() {
	s.ctx.End()
	s.halt()
}

// halt marks the stream as gone, and wakes the goroutines that wait for the client. c.mu is held.
func (s *stream) halt() {
	s.gone = true
	s.body.canRead.Broadcast()
	s.canSend.Signal()
}

// run implements job.
func (s *stream) run() {
	if s.head.refusal != nil {
		s.refuse()
	} else {
		s.handle()
	}
	if s.x.Response.Status != http.StatusSwitchingProtocols || s.x.Response.Tunnel == nil || s.x.Request.Upgrade == "" {
		s.finish(s.answer())
	} else if err := s.switchProtocols(); err != nil {
		s.finish(err)
	}
}

// finish ends the exchange, and releases s.
func (s *stream) finish(err error) {
	c := s.c
	s.body.stop()
	s.x.Finish(err)
	s.release()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.running--; c.running == 0 && c.dead {
		c.quiet.Broadcast()
	}
}

func (s *stream) refuse() {
	r := s.head.refusal
	problem := exchange.Problem{Status: r.Status, Code: r.Code, Detail: r.Detail}
	if refuse := s.c.s.Refuse; refuse != nil {
		refuse(&s.x, problem)
		return
	}
	s.x.Fail(problem)
}

func (s *stream) handle() {
	defer s.recoverHandler()
	if r := &s.x.Request; r.Body != nil && s.body.isEmpty(s.c) {
		r.Body, r.ContentLength, r.Expects, r.Abandon = nil, 0, false, nil
	}
	s.c.s.Handler.Serve(&s.x)
}

func (s *stream) recoverHandler() {
	if cause := recover(); cause != nil {
		panics.Recovered(cause)
		s.logPanic(cause)
		failure.Internal(&s.x)
		failure.AnswerGRPC(&s.x)
	}
}

func (s *stream) logPanic(cause any) {
	s.c.s.logger().Error("request panicked", "route", s.x.Route, s.x.LogIDs(), "err", cause, "stack", string(debug.Stack()))
}

// closed removes a stream from the connection's table, after the stream has ended in both directions. reset
// reports whether the server has reset the stream. c.mu is held.
func (c *conn) closed(s *stream, reset bool) {
	if c.streams.remove(s, reset) && c.streams.count == 0 {
		c.quietAt = c.s.clock.Load()
		c.set(&c.idleDue, c.s.idleTimeout())
	}
}

// reset cancels a request and resets its stream, because the client has violated the protocol. c.mu is held. The
// caller must make sure that c.out is written.
func (c *conn) reset(s *stream, code errorCode) {
	if !s.gone {
		s.ctx.End()
		c.abort(s, code)
	}
}

// abort resets a stream whose response can't be completed. The client has not canceled the request, so the request's
// context ends only after the hooks have run. c.mu is held. The caller must make sure that c.out is written.
func (c *conn) abort(s *stream, code errorCode) {
	if s.gone {
		return
	}
	c.appendReset(s.id, code)
	s.halt()
	c.closed(s, true)
}
