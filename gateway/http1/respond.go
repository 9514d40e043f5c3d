package http1

import (
	"cmp"
	"errors"
	"io"
	"math"
	"net/http"
	"slices"

	"grapevine/gateway/errcode"
	"grapevine/gateway/exchange"
	"grapevine/gateway/overload/pressure"
	"grapevine/internal/base/panics"
)

var (
	// errClientLeft means that there is no response because the client has left.
	errClientLeft = errors.New("the client left")
	// errNotFinal is the error for a status below 200. Handlers must not return one, except 101 for a requested
	// tunnel.
	errNotFinal = errors.New("the response has no final status")
	// errPanicked is the error for a panic while reading the response's body.
	errPanicked = errors.New("the response's body panicked")
)

// buffered is a response body with access to its buffered part. That part can be written together with the head,
// and the head need not wait for more.
type buffered interface {
	Buffered() []byte
	Discard(n int)
}

type plan struct {
	framing    Framing
	length     int64 // -1: none
	keep       bool  // keep the connection open
	connection string
}

func (t *requestState) plan() plan {
	r, h := &t.x.Response, &t.head
	p := plan{length: r.ContentLength, keep: h.KeepAlive && !t.broken && !t.c.s.lastResponses.Load() && !t.body.mustClose()}
	switch {
	case r.Status == http.StatusNoContent:
		p.framing, p.length = NoBody, -1 // RFC 9110 §8.6
	case h.Method == http.MethodHead || r.Status == http.StatusNotModified:
		p.framing = NoBody
	case r.Body == nil:
		p.framing, p.length = NoBody, 0
	case r.ContentLength >= 0:
		p.framing = ByLength
	case h.Minor == 0:
		p.framing, p.keep = ByClose, false // RFC 9112 §6.1: no chunked coding in HTTP/1.0
	default:
		p.framing = ByChunks
	}
	switch {
	case !p.keep:
		p.connection = "close"
	case h.Minor == 0:
		p.connection = "keep-alive"
	}
	return p
}

// answer writes the response. If it can't be written, or its body fails before anything was written, the client
// gets a 502.
func (t *requestState) answer() (plan, error) {
	if t.x.Response.Status == 0 {
		return plan{}, cmp.Or(t.x.Context().Err(), errClientLeft)
	}
	p, err := t.plan(), errNotFinal
	if t.x.Response.Status >= http.StatusOK {
		err = t.respond(p)
	}
	if err == nil || t.begun {
		return p, err
	}
	t.broken = true
	t.x.Fail(errcode.BadResponse.Problem("The service closed the connection or sent an invalid response."))
	t.x.Cause = err
	p = t.plan()
	return p, t.respond(p)
}

func (t *requestState) respond(p plan) (err error) {
	t.isPaused = false
	out := pages.Get().(*page)
	defer func() {
		out.release()
		if cause := recover(); cause != nil {
			panics.Recovered(cause)
			t.logPanic(cause)
			err = errPanicked
		}
	}()
	r := &t.x.Response
	if !r.Fields.Has("Date") { // RFC 9110 §6.6.1
		r.Fields = append(r.Fields, exchange.Field{Name: dateName, Value: *t.c.s.date.Load()})
	}
	head, err := AppendResponseHead(out.b[:0], r, p.framing, p.length, p.connection)
	switch {
	case err != nil:
		return err
	case p.framing == ByChunks:
		return t.sendChunks(head)
	case p.framing == ByLength && p.length > 0:
		return t.sendPlain(head, p.length)
	case p.framing == ByClose:
		return t.sendPlain(head, -1)
	}
	return t.send(head)
}

// sendPlain writes a body without chunks. If length is -1, the body ends with the connection.
func (t *requestState) sendPlain(head []byte, length int64) error {
	left := length
	if length < 0 {
		left = math.MaxInt64
	}
	if left > int64(cap(head)-len(head)) && t.c.raw != nil && !t.c.out.failed {
		if body, ok := t.x.Response.Body.(buffered); ok && int64(len(body.Buffered())) == left {
			return t.sendInPlace(head, body)
		}
	}
	buf, large := t.bodyBuffer(head, left)
	if large != nil {
		defer large.release()
	}
	n, err := t.first(buf[len(head):], min(left, int64(len(buf)-len(head))), length >= 0)
	left -= int64(n)
	if left == 0 && (err == nil || err == io.EOF) && t.isLastRequest() {
		return t.sendLast(buf[:len(head)+n], n)
	}
	if err == nil || n > 0 {
		moved, sendErr := t.forwardArrived(buf, len(head)+n, n, left)
		if sendErr != nil {
			return sendErr
		}
		left -= moved
	}
	for left > 0 && err == nil {
		if moved, err := t.splice(left); err != nil {
			return err
		} else if moved > 0 {
			left -= moved
			continue
		}
		n, err = t.readBody(buf[:min(int64(len(buf)), left)])
		if left -= int64(n); n > 0 {
			if sendErr := t.sendBody(buf[:n], n); sendErr != nil {
				return sendErr
			}
		}
	}
	switch {
	case length < 0 && err == io.EOF, left == 0 && (err == nil || err == io.EOF):
		return nil
	}
	return unexpected(err)
}

// sendInPlace writes a response without TLS whose whole body is in memory, without copying the body.
func (t *requestState) sendInPlace(head []byte, body buffered) (err error) {
	c, data := t.c, body.Buffered()
	t.begin()
	sent := c.loop.task.Load().WriteBoth(head, data)
	if sent < len(head) {
		c.direct.More = true
		err = c.write(head[sent:], c.s.writeTimeout())
		c.direct.More, sent = false, len(head)
	}
	if sent -= len(head); err == nil {
		t.x.BytesOut += int64(sent)
	}
	for piece := range slices.Chunk(data[sent:], writePiece) {
		if err == nil {
			err = t.sendBody(piece, len(piece))
		}
	}
	body.Discard(len(data))
	return err
}

// bodyBuffer returns memory that begins with the head and has space for a part of the body. left is the body's length.
// large is not nil if it must be released.
func (t *requestState) bodyBuffer(head []byte, left int64) (buf []byte, large *buffer) {
	const least, streamBuffer = 4 << 10, 12 << 10
	space := cap(head) - len(head)
	isEnough := left <= int64(space) || (space >= least && pressure.Of(&t.x).IsLarge())
	if isEnough || len(head) > largeSize-least {
		buf = head[:cap(head)]
		return buf, nil
	}
	if t.x.Response.IsStream() { // it mostly waits, and its untouched buffer would count towards memory pressure
		buf = make([]byte, len(head)+streamBuffer)
		copy(buf, head)
		return buf, nil
	}
	large = buffers.Get().(*buffer)
	copy(large.b[:], head)
	return large.b[:], large
}

// first reads the part of the body that is sent together with the head. This is the buffered part. If the body
// doesn't support that and is short, it is the result of one read.
func (t *requestState) first(p []byte, most int64, short bool) (n int, err error) {
	p = p[:most]
	ready, tells := t.x.Response.Body.(buffered)
	switch {
	case tells:
		for n < len(p) {
			m := copy(p[n:], ready.Buffered())
			if m == 0 {
				break
			}
			ready.Discard(m)
			n += m
		}
		return n, nil
	case short && len(p) > 0:
		return t.readBody(p)
	}
	return 0, nil
}

// A stalled backend may resume thousands of responses at once, and only the part of a buffer that was written to takes memory.
// These are the limits of a read that may wait, while memory is short and otherwise.
const smallRead, readAfterPause = 2 << 10, 8 << 10

// readSize returns how much of its buffer the next read may fill.
func (t *requestState) readSize() int {
	consumer := pressure.Of(&t.x)
	switch {
	case consumer.Refuses(), t.isPaused && consumer.IsLarge():
		return smallRead
	case t.isPaused, consumer.IsLarge():
		return readAfterPause
	}
	return largeSize
}

// readBody reads the response's body, which may wait for the upstream.
func (t *requestState) readBody(p []byte) (int, error) {
	if _, own := t.x.Response.Body.(*upstreamAttempt); !own { // an attempt knows when it must wait
		t.c.beforeBlocking()
	}
	p = p[:min(len(p), t.readSize())]
	t.c.beginWait()
	n, err := t.x.Response.Body.Read(p)
	t.c.endWait()
	if err != nil && t.x.Unsubscribed() {
		return n, io.EOF
	}
	if err != nil && err != io.EOF {
		t.x.BodyErr = err
	}
	return n, err
}

// sendBody writes p, which contains n bytes of the response's body.
func (t *requestState) sendBody(p []byte, n int) error {
	t.isPaused = n < smallRead
	err := t.send(p)
	if err == nil {
		t.x.BytesOut += int64(n)
	}
	return err
}

// isLastRequest reports whether a client without TLS has announced that it sends nothing more.
func (t *requestState) isLastRequest() bool {
	return !t.head.KeepAlive && t.head.Framing == NoBody && t.pending() == 0 && t.c.raw != nil
}

// sendLast is like sendBody for the last bytes of a connection. They share a packet with the end of the connection.
func (t *requestState) sendLast(p []byte, n int) error {
	if c := t.c; c.out.mayBatch && !c.out.failed {
		t.begin()
		if p = p[c.out.batch.WriteLast(c.out.fd, p):]; len(p) == 0 {
			t.x.BytesOut += int64(n)
			return nil
		}
	}
	t.c.direct.More = true
	err := t.sendBody(p, n)
	t.c.direct.More = false
	if err == nil {
		t.c.direct.EndWrites() // Close would discard the delayed bytes if the client has sent more after all
	}
	return err
}

// chunkTail is the space after a chunk's data for its CRLF and the last chunk.
const chunkTail = len("\r\n0\r\n\r\n")

func (t *requestState) sendChunks(head []byte) error {
	if len(head) > largeSize/2 {
		if err := t.send(head); err != nil {
			return err
		}
		head = nil
	}
	buf, large := t.bodyBuffer(head, math.MaxInt64)
	if large != nil {
		defer large.release()
	}
	at := len(head)
	data := buf[at+ChunkHeadroom : len(buf)-chunkTail]
	n, err := t.first(data, int64(len(data)), false)
	if at > 0 || n > 0 {
		if err := t.sendBody(chunk(buf, at, n), n); err != nil {
			return err
		}
	}
	data = buf[ChunkHeadroom : len(buf)-chunkTail]
	for err == nil {
		n, err = t.readBody(data)
		out := chunk(buf, 0, n)
		if err == io.EOF {
			out = AppendLastChunk(out, t.x.Response.Trailers)
		}
		if len(out) > 0 {
			if sendErr := t.sendBody(out, n); sendErr != nil {
				return sendErr
			}
		}
	}
	if err == io.EOF {
		return nil
	}
	return err
}

// chunk adds the size line and CRLF to the n data bytes at b[at+ChunkHeadroom:], and moves the at bytes at the
// beginning of b directly before them.
func chunk(b []byte, at, n int) []byte {
	if n == 0 {
		return b[:at]
	}
	data := at + ChunkHeadroom
	begin := PutChunkHead(b, data, n) - at
	copy(b[begin:], b[:at])
	return append(b[begin:data+n], "\r\n"...)
}
