package http2

import (
	"cmp"
	"errors"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"grapevine/gateway/exchange"
)

var (
	// errStopped is the error for reading a body whose exchange has ended.
	errStopped = errors.New("the request's body was read after its exchange had ended")
	// errAbandoned is the error for reading a body after a call to Abandon.
	errAbandoned = errors.New("the request's body was abandoned")
)

// requestBody is the body of a client's request. An upstream may read it in another goroutine, even after the
// response has begun, but not after a call to stop.
type requestBody struct {
	s           *stream
	abandonRead func() // method value of abandon, created once
	// owner is the connection while an exchange uses the body, else nil.
	owner atomic.Pointer[conn]

	// The fields below are guarded by the connection's mu.

	canRead sync.Cond
	// small contains the first bytes of the body, in the memory of stream.free. at is the number of bytes that were
	// read from small. The rest of the body is in rest. length is the number of unread bytes in both.
	small     []byte
	at        int
	rest      queue
	length    int
	left      int64         // number of bytes that the client still has to send, or negative if the number is unknown
	pieced    bool          // the body didn't fit into small, so Rewind is impossible
	repeated  bool          // Rewind has restarted the body; its bytes must not be credited to the client a second time
	due       int64         // when the current read times out; 0 if no read is waiting
	late      bool          // the read has timed out
	timeout   time.Duration // timeout for each read; 0 means Limits.BodyTimeout until the response begins, and a negative value means no timeout
	recv      window
	err       error // returned by all further reads
	errSeen   bool  // a reader has received err
	abandoned bool
	reading   bool // a read is in progress
}

func (b *requestBody) init(s *stream) {
	b.s, b.err, b.errSeen = s, io.EOF, true
	b.abandonRead = b.abandon
}

// reuse returns a body for the next request. It returns b if b was read to its end. Otherwise it returns a new
// body, because a reader may still use b, and must not get the next request's bytes.
func (b *requestBody) reuse() *requestBody {
	if !b.errSeen {
		s := b.s
		b = new(requestBody)
		b.init(s)
	}
	b.small, b.at, b.err, b.due = nil, 0, io.EOF, 0
	b.late, b.abandoned, b.pieced, b.repeated, b.timeout = false, false, false, false, 0
	return b
}

// begin prepares the body of a new request. length is its Content-Length, or -1. The connection's mu is held.
func (b *requestBody) begin(length int64) {
	b.owner.Store(b.s.c)
	b.small, b.left = b.s.free[:0], length
	b.err, b.errSeen = nil, false
	b.recv.init()
	b.recv.withheld = b.s.c.withheld
}

// receive appends received bytes to the body. The connection's mu is held.
func (b *requestBody) receive(p []byte) {
	b.length += len(p)
	if !b.pieced && len(p) <= cap(b.small)-len(b.small) {
		b.small = append(b.small, p...)
	} else {
		b.rest.write(p)
		b.pieced = true
	}
	b.canRead.Signal()
}

// Read reads the body. If the client waits for a 100 (Continue), Read sends it first.
func (b *requestBody) Read(p []byte) (int, error) {
	c := b.owner.Load()
	if c == nil {
		return 0, errStopped
	}
	c.mu.Lock()
	n, err, write := b.read(c, p)
	c.mu.Unlock()
	if write {
		c.flush()
	}
	return n, err
}

// read implements Read. write reports whether there are frames to write. The connection's mu is held.
func (b *requestBody) read(c *conn, p []byte) (n int, err error, write bool) {
	if b.err == nil && len(p) == 0 {
		return 0, nil, false
	}
	b.await(c)
	if b.err != nil {
		b.errSeen = true
		b.canRead.Broadcast() // stop may be waiting for this read
		return 0, b.err, false
	}
	n = b.take(p)
	b.s.x.BytesIn += int64(n)
	if b.length == 0 && b.s.ended {
		b.finish()
	}
	return n, b.err, b.credit(c, n)
}

// await waits until there are unread bytes, or b.err is set. The connection's mu is held.
func (b *requestBody) await(c *conn) {
	b.reading = true
	for b.err == nil && b.length == 0 {
		b.wait(c)
	}
	b.reading = false
}

// wait waits until bytes arrive or the state of the request changes. If no more bytes can be read, it sets b.err
// instead. The connection's mu is held.
func (b *requestBody) wait(c *conn) {
	s := b.s
	switch {
	case s.ended:
		b.finish()
		return
	case s.gone:
		b.err = errClientLeft
		return
	case b.abandoned:
		b.err = errAbandoned
		return
	case b.late:
		b.err = exchange.ErrTimeout
		return
	}
	if s.expects && !s.begun {
		s.appendInterim(http.StatusContinue, nil)
		c.startWriter()
	}
	if b.timeout > 0 || b.timeout == 0 && !s.begun { // once the response has begun, the upstream's idle timeout applies instead
		c.set(&b.due, cmp.Or(b.timeout, max(c.s.limits().BodyTimeout, s.x.Request.BodyTimeout)))
	}
	b.canRead.Wait()
	b.due = 0
}

// finish ends the body, and adds the received trailers to the request.
func (b *requestBody) finish() {
	r := &b.s.x.Request
	r.Trailers = append(r.Trailers[:0], b.s.trailers...)
	r.DropTrailers()
	b.err, b.errSeen = io.EOF, true
}

// take copies unread bytes to p, and releases their memory.
func (b *requestBody) take(p []byte) (n int) {
	n = copy(p, b.small[b.at:])
	b.at += n
	n += b.rest.read(p[n:])
	b.length -= n
	return n
}

// Buffered returns the number of bytes that were received but not read yet, see http1.Buffered.
func (b *requestBody) Buffered() int {
	c := b.owner.Load()
	if c == nil {
		return 0
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return b.length
}

// Rewind makes the next Read start at the beginning of the body again, see exchange.Rewinder. It returns false if
// the body was not read to its end, is no longer in memory, or has trailers.
func (b *requestBody) Rewind() bool {
	c := b.owner.Load()
	if c == nil {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if b.pieced || b.reading || b.err != io.EOF || !b.s.ended || len(b.s.x.Request.Trailers) > 0 {
		return false
	}
	b.length, b.at, b.s.x.BytesIn = len(b.small), 0, 0
	b.err, b.errSeen, b.repeated = nil, false, true
	return true
}

// abandon ends a read that waits for the client. Later reads return only the bytes that have already arrived.
// abandon has no effect if the body was read to its end.
func (b *requestBody) abandon() {
	c := b.owner.Load()
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	b.abandoned = true
	b.canRead.Broadcast()
}

// stop makes the current read and all later reads fail, and releases the body's memory.
func (b *requestBody) stop() {
	c := b.owner.Load()
	if c == nil {
		return
	}
	c.mu.Lock()
	if b.err == nil {
		b.err = errStopped
	}
	b.canRead.Broadcast()
	for b.reading {
		b.canRead.Wait()
	}
	write := b.drop(c)
	c.mu.Unlock()
	if write {
		c.flush()
	}
}

// drop releases the unread part of the body, and credits its bytes to the connection's window. It returns true if
// there are frames to write. The connection's mu is held.
func (b *requestBody) drop(c *conn) (write bool) {
	b.owner.Store(nil)
	unread := b.length
	b.length = 0
	b.rest.clear()
	return !b.repeated && c.consume(unread)
}

// awaitEnd is how long a request that usually has no body may take to show whether it has one.
const awaitEnd = time.Second

// isEmpty reports whether a request has ended without a body, although its head has not ended the stream. It waits only
// for methods that usually have no body. With others, the response may have to begin before the body arrives.
func (b *requestBody) isEmpty(c *conn) bool {
	s := b.s
	c.mu.Lock()
	defer c.mu.Unlock()
	if !usuallyHasBody(s.x.Request.Method) && s.head.length <= 0 && !s.expects {
		c.set(&b.due, awaitEnd)
		for b.length == 0 && !s.ended && !s.gone && !b.late {
			b.canRead.Wait()
		}
		b.due, b.late = 0, false
	}
	if b.length > 0 || !s.ended || len(s.trailers) > 0 {
		return false
	}
	b.finish()
	return true
}

func usuallyHasBody(method string) bool {
	return method == http.MethodPost || method == http.MethodPut || method == http.MethodPatch
}
