package http3

import (
	"cmp"
	"errors"
	"io"
	"net/http"
	"os"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quic-go/quic-go"
	"github.com/quic-go/quic-go/http3"

	"grapevine/gateway/exchange"
	"grapevine/gateway/stdhttp"
	"grapevine/internal/base/panics"
)

// conn is a client's connection. Each conn has its own http3.Server. New connections therefore use the current
// limits, and each connection can be shut down separately.
type conn struct {
	s        *Server
	adapter  stdhttp.Adapter
	server   http3.Server
	windows  *windows
	stats    func() quic.ConnectionStats
	opened   time.Time
	dismiss  func()       // begins leave
	busy     atomic.Int64 // requests in progress
	ended    atomic.Int64 // clock.Elapsed when the last request ended; 0 if none has
	answered atomic.Int64 // the same for requests that the handler has answered, except subscriptions
}

func newConn(s *Server) *conn {
	c := &conn{s: s}
	c.adapter = stdhttp.Adapter{Handler: c, Refuse: s.Refuse, Exchanges: &s.exchanges}
	limits := s.limits()
	c.server.Handler = panics.Watch(c)
	c.server.MaxHeaderBytes = limits.MaxHead
	c.server.ReadHeaderTimeout = limits.HeadTimeout
	c.server.IdleTimeout = s.idleTimeout()
	return c
}

// Serve implements exchange.Handler.
func (c *conn) Serve(x *exchange.Exchange) {
	x.OnFinish(c)
	c.s.check(x)
}

// ServeHTTP handles one request. Each read of the request's body and each write of the response's body has a
// time limit.
func (c *conn) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	growStack()
	c.busy.Add(1)
	defer c.endRequest()
	if isMalformed(r.Header) {
		reset(w, http3.ErrCodeMessageError)
		return
	}
	limits := c.s.limits()
	body := &requestBody{ReadCloser: r.Body, request: r, deadlines: http.NewResponseController(w), within: limits.BodyTimeout}
	response := &responseWriter{ResponseWriter: w, body: body, within: limits.WriteTimeout}
	body.response, body.waits = response, strings.EqualFold(r.Header.Get("Expect"), "100-continue")
	if r.Body = body; body.isEmpty(r) {
		r.Body, r.ContentLength = http.NoBody, 0
		body.ended.Store(true)
	}
	body.counted = c.windows.count(r.ContentLength)
	defer body.counted.update(0, false, true)
	complete := false
	defer func() {
		response.limit() // for the trailers
		switch {
		case response.early == nil:
		case complete:
			response.endEarly()
		default: // the server has panicked to abort the response
			cancelStream(response.early, http3.ErrCodeInternalError)
		}
	}()
	c.adapter.ServeHTTP(response, r)
	complete = true
}

// growStack grows the goroutine's stack to the size that a request needs. quic-go starts a new goroutine for each one, and
// the stack is cheapest to copy while it has few frames.
//
//go:noinline
func growStack() {
	var frame [5 << 10]byte
	runtime.KeepAlive(&frame)
}

type requestBody struct {
	io.ReadCloser
	request   *http.Request
	deadlines *http.ResponseController
	within    time.Duration
	first     []byte // the byte that isEmpty has read, until Read returns it
	response  *responseWriter
	counted   *countedBody
	ended     atomic.Bool // the body was read to its end

	// mu guards the fields below. It is held while the read deadline is set, and while a 100 is sent.
	mu        sync.Mutex
	waits     bool // the client waits for a 100, which quic-go doesn't send
	answered  bool // the head of the response is in use, so it is too late for a 100
	unlimited bool // BodyTimeout no longer applies, because the response has begun or the server has set its own deadline
}

// prepareRead asks a waiting client for the body, and sets the deadline for the next read. After the response has
// begun, the response's idle timeout applies instead.
func (b *requestBody) prepareRead() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.waits && !b.answered {
		b.waits = false
		b.response.limit()
		b.response.ResponseWriter.WriteHeader(http.StatusContinue)
	}
	if !b.unlimited {
		_ = b.deadlines.SetReadDeadline(time.Now().Add(b.within)) // fails only if the stream has ended
	}
}

// AllowPause is called by stdhttp.Adapter before a read, see exchange.Request.BodyTimeout.
func (b *requestBody) AllowPause(d time.Duration) { b.within = max(b.within, d) }

// endLimit removes the time limit for reads when the response begins.
func (b *requestBody) endLimit() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.unlimited {
		b.unlimited = true
		_ = b.deadlines.SetReadDeadline(time.Time{}) // fails only if the stream has ended
	}
}

// setDeadline sets a deadline for the current and all later reads. After that, BodyTimeout no longer applies.
func (b *requestBody) setDeadline(at time.Time) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.unlimited = true
	return b.deadlines.SetReadDeadline(at)
}

// isEmpty reports whether the request has no body. quic-go returns a body for every request, so isEmpty must try to
// read it. It doesn't read for methods that usually have a body, because the response may have to begin before the
// body arrives.
func (b *requestBody) isEmpty(r *http.Request) bool {
	switch r.Method {
	case http.MethodPost, http.MethodPut, http.MethodPatch, http.MethodConnect:
		return r.ContentLength == 0
	}
	if r.ContentLength >= 0 {
		return r.ContentLength == 0
	}
	first := make([]byte, 1)
	n, err := b.Read(first)
	b.first = first[:n]
	return n == 0 && err == io.EOF
}

func (b *requestBody) Read(p []byte) (int, error) {
	if len(b.first) > 0 {
		n := copy(p, b.first)
		b.first = b.first[n:]
		return n, nil
	}
	b.prepareRead()
	b.counted.update(0, true, false)
	n, err := b.ReadCloser.Read(p)
	b.counted.update(n, false, err != nil)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		err = exchange.ErrTimeout
	} else if err == io.EOF {
		b.ended.Store(true)
		err = cmp.Or(checkTrailers(b.request.Trailer), err)
	}
	return n, err
}

type responseWriter struct {
	http.ResponseWriter
	body   *requestBody
	within time.Duration
	early  *http3.Stream // nil unless the response began before the end of the request, or was queued as a whole
	whole  int           // the length of a small body of which nothing was written yet, otherwise 0
}

// limit sets the deadline for the next write.
func (w *responseWriter) limit() {
	_ = w.body.deadlines.SetWriteDeadline(time.Now().Add(w.within)) // fails only if the stream has ended
}

// Header prevents a later 100, for which another goroutine would read the same map.
func (w *responseWriter) Header() http.Header {
	w.body.mu.Lock()
	defer w.body.mu.Unlock()
	w.body.answered = true
	return w.ResponseWriter.Header()
}

func (w *responseWriter) WriteHeader(status int) {
	w.limit()
	w.ResponseWriter.WriteHeader(status)
	if status < http.StatusOK {
		return
	}
	w.body.endLimit()
	if header := w.Header(); header["Content-Length"] == nil {
		header["Content-Length"] = nil // otherwise quic-go adds a length of 0 to the response to a HEAD
	} else if length, _ := strconv.Atoi(header["Content-Length"][0]); length <= maxQueued {
		w.whole = length
	}
	if !w.body.ended.Load() {
		w.takeStream()
	}
}

// takeStream sends the head. The rest of the response is then written directly to the stream.
func (w *responseWriter) takeStream() {
	w.early = w.ResponseWriter.(http3.HTTPStreamer).HTTPStream()
	if w.FlushError() != nil {
		cancelStream(w.early, http3.ErrCodeRequestCanceled)
	}
}

// maxQueued is the size of the largest body that is queued without waiting. Its packets and the end of its stream then
// leave with one system call. An ordinary Write returns only when all but the last packet have been sent.
const maxQueued = 16 << 10

// FlushError is called by http.ResponseController.
func (w *responseWriter) FlushError() error {
	w.limit()
	return w.body.deadlines.Flush()
}

// SetReadDeadline is called by http.ResponseController.
func (w *responseWriter) SetReadDeadline(at time.Time) error { return w.body.setDeadline(at) }

func (w *responseWriter) Write(p []byte) (int, error) {
	whole := len(p) == w.whole && w.early == nil
	w.whole = 0
	if whole {
		w.takeStream()
		if w.early.TryWriteAll(p) == nil {
			return len(p), nil
		}
	}
	w.limit()
	if w.early != nil {
		return w.early.Write(p)
	}
	return w.ResponseWriter.Write(p)
}

// RequireHTTP1 is called by stdhttp.Adapter.
func (w *responseWriter) RequireHTTP1() { reset(w.ResponseWriter, http3.ErrCodeVersionFallback) }

// reset ends a request's stream without a response.
func reset(w http.ResponseWriter, code http3.ErrCode) {
	cancelStream(w.(http3.HTTPStreamer).HTTPStream(), code)
}

func cancelStream(stream *http3.Stream, code http3.ErrCode) {
	stream.CancelRead(quic.StreamErrorCode(code))
	stream.CancelWrite(quic.StreamErrorCode(code))
}

// Unwrap is called by http.ResponseController.
func (w *responseWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
