package http1

import (
	"errors"
	"io"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"grapevine/gateway/exchange"
)

// bodyDirect is the minimum size of p for which Read fills it directly from the connection. Smaller reads go
// through the requestState's buffer.
const bodyDirect = 4 << 10

var (
	// errStopped is the error for reading a body whose exchange has ended.
	errStopped = errors.New("the request's body was read after its exchange had ended")
	// errAbandoned is the error of a read that Abandon ended.
	errAbandoned = errors.New("the request's body was abandoned")
)

// requestBody is the body of a client's request. An upstream may still read it in another goroutine after the
// response has begun, but not after stop.
type requestBody struct {
	t *requestState
	// abandonRead is the method value of abandon, created once.
	abandonRead func()
	abandoned   atomic.Bool
	// client is nil while no exchange uses the body.
	client atomic.Pointer[conn]

	// mu is held during reads. It guards the fields below.
	mu          sync.Mutex
	framing     Framing
	left        int64 // remaining bytes, for ByLength
	chunks      ChunkedDecoder
	err         error // returned by all further reads
	errSeen     bool  // a reader has received err
	stopped     bool
	interrupted bool // a read was in progress when the body was stopped
	start       int  // position of the body in t.in
	fetched     bool // a part of the body arrived after the head
}

func (b *requestBody) init(t *requestState) {
	b.t, b.err, b.errSeen = t, io.EOF, true
	b.abandonRead = b.abandon
}

// reuse returns a body for the next request. If the old one was not read to its end, it may still have a reader,
// which must not get the next request's bytes. Then reuse returns a new one.
func (b *requestBody) reuse() *requestBody {
	if !b.errSeen {
		t := b.t
		b = new(requestBody)
		b.init(t)
	}
	b.abandoned.Store(false)
	b.framing, b.err, b.errSeen, b.stopped, b.interrupted = NoBody, io.EOF, true, false, false
	return b
}

// begin prepares the body of the current request. It returns false if there is none.
func (b *requestBody) begin() bool {
	h := &b.t.head
	if h.Framing == NoBody || h.ContentLength == 0 {
		return false
	}
	b.client.Store(b.t.c)
	b.start, b.fetched = b.t.from, false
	b.restart()
	return true
}

func (b *requestBody) restart() {
	b.framing, b.left, b.err, b.errSeen = b.t.head.Framing, b.t.head.ContentLength, nil, false
	b.chunks.Reset()
}

// Rewind restarts the body if all of it arrived with the head, which is still in memory. See exchange.Rewinder.
// A body with trailers can't be restarted, because its announced trailer names have been overwritten.
func (b *requestBody) Rewind() bool {
	if !b.mu.TryLock() { // a read is in progress
		return false
	}
	defer b.mu.Unlock()
	switch {
	case b.fetched || b.stopped || b.abandoned.Load() || b.err != io.EOF || !b.errSeen:
		return false
	case len(b.t.head.Trailers) > 0 || len(b.t.x.Request.Trailers) > 0:
		return false
	}
	b.t.from, b.t.x.BytesIn = b.start, 0
	b.restart()
	return true
}

// Read reads the body. If the client waits for a 100 (Continue), Read sends it first.
func (b *requestBody) Read(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case b.stopped:
		return 0, errStopped
	case b.err != nil:
		b.errSeen = true
		return 0, b.err
	case b.abandoned.Load():
		b.err = errAbandoned
		return 0, b.err
	case len(p) == 0:
		return 0, nil
	}
	b.t.sendContinue()
	c := b.t.c
	c.armRead(max(c.s.bodyTimeout(), b.t.x.Request.BodyTimeout))
	if b.abandoned.Load() { // Abandon was called meanwhile, and armRead may have replaced the deadline that it set
		c.stopReads()
	}
	n, err := b.read(p)
	b.t.x.BytesIn += int64(n)
	if inTime := c.restRead(); b.abandoned.Load() && err != io.EOF {
		err = errAbandoned
	} else if !inTime || errors.Is(err, os.ErrDeadlineExceeded) {
		err = exchange.ErrTimeout
	}
	b.err = err
	b.errSeen = err != nil
	return n, err
}

// read reads without setting a time limit.
func (b *requestBody) read(p []byte) (int, error) {
	if b.framing == ByLength {
		return b.readLength(p)
	}
	n, err := b.readChunks(p)
	if err == io.EOF && !b.stopped {
		r := &b.t.x.Request
		r.Trailers = b.chunks.Trailers
		r.DropTrailers()
	}
	return n, err
}

func (b *requestBody) readLength(p []byte) (int, error) {
	n, err := b.readSome(p[:min(int64(len(p)), b.left)])
	if b.left -= int64(n); b.left == 0 {
		return n, io.EOF
	}
	return n, unexpected(err)
}

// readSome reads the bytes in memory, or else from the connection.
func (b *requestBody) readSome(p []byte) (int, error) {
	t := b.t
	if t.pending() == 0 {
		b.fetched = true
		return t.c.Read(p)
	}
	n := copy(p, t.in[t.from:t.to])
	t.from += n
	return n, nil
}

// readChunks decodes the bytes in memory. Large data is read directly into p.
func (b *requestBody) readChunks(p []byte) (n int, err error) {
	t := b.t
	for n == 0 && err == nil {
		if t.pending() == 0 {
			b.fetched = true
			if data := b.chunks.Data(); data > 0 && len(p) >= bodyDirect {
				n, err = t.c.Read(p[:min(int64(len(p)), data)])
				b.chunks.Skip(int64(n))
				return n, unexpected(err)
			}
			if err = t.refill(); err != nil {
				return 0, unexpected(err)
			}
		}
		var used int
		n, used, err = b.chunks.Decode(p, t.in[t.from:t.to])
		t.from += used
	}
	return n, err
}

// abandon ends a read that waits for the client. It does nothing if the body was read to its end.
func (b *requestBody) abandon() {
	if c := b.client.Load(); c != nil && !b.ended() {
		b.abandoned.Store(true)
		c.stopReads()
	}
}

// ended reports whether the body was read to its end and no read is in progress.
func (b *requestBody) ended() bool {
	if !b.mu.TryLock() {
		return false
	}
	defer b.mu.Unlock()
	return b.err == io.EOF && b.errSeen
}

// stop ends the current read and all later ones. If a read was in progress, it is unknown which bytes belong to
// the body, so the connection can't be used for another request.
func (b *requestBody) stop() {
	b.client.Store(nil)
	if b.mu.TryLock() {
		b.stopped = true
		b.mu.Unlock()
		return
	}
	b.abandoned.Store(true)
	b.t.c.stopReads()
	b.mu.Lock()
	defer b.mu.Unlock()
	b.stopped, b.interrupted = true, true
}

// mustClose reports whether the connection must close after the response, because of the unread part of the body.
// It is called before the response's head is written.
func (b *requestBody) mustClose() bool {
	if !b.mu.TryLock() {
		return true // a read is waiting for the client, so the body will not be read to its end
	}
	defer b.mu.Unlock()
	switch {
	case b.err != nil:
		return b.err != io.EOF
	case b.abandoned.Load() || b.t.waitsForContinue():
		return true
	}
	return b.framing == ByLength && b.left > b.t.c.s.maxDrain()
}

// wasReadToEnd reports whether the body was read to its end. Call it after stop.
func (b *requestBody) wasReadToEnd() bool {
	return b.err == io.EOF && !b.interrupted && !b.abandoned.Load()
}

// drain reads the rest of a stopped body if it is small and arrives soon. It returns false if the beginning of
// the next request can't be found.
func (b *requestBody) drain() bool {
	if b.abandoned.Load() && !b.resume() {
		return false
	}
	if b.wasReadToEnd() {
		return true
	}
	if b.err != nil || b.interrupted {
		return false
	}
	c := b.t.c
	c.armRead(lingerFor)
	trash := pages.Get().(*page)
	defer trash.release()
	var err error
	for left := c.s.maxDrain(); left >= 0 && err == nil; {
		var n int
		n, err = b.read(trash.b[:])
		left -= int64(n)
	}
	return c.restRead() && err == io.EOF
}

// resume lets drain continue with a body that was abandoned after the response had promised to keep the connection. The
// client may be sending its next request. Abandoning hides the errors of chunks, so a chunked body must have ended.
func (b *requestBody) resume() bool {
	if b.err != io.EOF && (b.framing != ByLength || b.err != nil && b.err != errAbandoned) {
		return false
	}
	b.abandoned.Store(false) // stopped keeps other readers out
	if b.interrupted = false; b.err == errAbandoned {
		b.err = nil
	}
	return b.t.c.conn.SetReadDeadline(time.Time{}) == nil
}
