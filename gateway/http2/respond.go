package http2

import (
	"cmp"
	"errors"
	"io"
	"net/http"
	"time"

	"grapevine/gateway/errcode"
	"grapevine/gateway/errcode/failure"
	"grapevine/gateway/exchange"
	"grapevine/gateway/overload/pressure"
	"grapevine/gateway/protocol/asyncread"
	"grapevine/internal/base/panics"
)

var (
	// errClientLeft is the error after the client has reset the stream or closed the connection.
	errClientLeft = errors.New("the client left")
	// errSlowClient is the error for a client that did not accept the next bytes in time.
	errSlowClient = errors.New("the client is too slow")
	// errNotFinal is the error for a status below 200. Handlers must not set such a status, except 101 for a
	// requested tunnel.
	errNotFinal = errors.New("the response has no final status")
	// errUnwritable is the error for a response field with an invalid name or value.
	errUnwritable = errors.New("a field has a byte that can't be sent")
	// errLonger is the error for a body that is longer than its Content-Length.
	errLonger = errors.New("the response's body is longer than its Content-Length")
	// errPanicked is the error for a panic while reading the response's body.
	errPanicked = errors.New("the response's body panicked")
)

// writePiece is the number of sent bytes after which the write timeout of a stream starts again.
const writePiece = 64 << 10

// buffered is a response body that gives access to its buffered bytes, like the bodies of package http1. If a
// response with such a body has a Content-Length, its head must announce all its trailers.
type buffered interface {
	Buffered() []byte
	Discard(n int)
}

// isCall reports whether a body comes from an HTTP/2 destination. Such a body returns io.EOF with its last bytes if the
// end has arrived. Otherwise, the end may take long.
func isCall(body io.Reader) bool {
	_, is := body.(*call)
	return is
}

// answer sends the response. If the response is invalid, or its body fails before the head was sent, the client
// gets status 502 instead.
func (s *stream) answer() error {
	if s.x.Response.Status == 0 {
		s.cutOff(codeCancel)
		return cmp.Or(s.x.Context().Err(), errClientLeft)
	}
	if s.x.RequiresHTTP1() {
		s.cutOff(codeHTTP1Required)
		return nil
	}
	err := errNotFinal
	if s.x.Response.Status >= http.StatusOK {
		err = s.respond()
	}
	if err != nil && !s.begun && err != errClientLeft {
		s.x.Fail(errcode.BadResponse.Problem("The service closed the connection or sent an invalid response."))
		s.x.Cause = err
		failure.AnswerGRPC(&s.x)
		err = s.respond()
	}
	if err != nil && !s.endCall() {
		s.cutOff(resetCode(s.x.BodyErr)) // so that the response does not appear complete
	}
	return err
}

// endCall ends a broken gRPC response with an error status in the trailers. It returns false if this is not possible.
func (s *stream) endCall() bool {
	trailers := s.x.CutOffTrailers()
	if trailers == nil {
		return false
	}
	s.c.mu.Lock()
	ends := s.begun && !s.gone
	if ends {
		s.x.Response.Trailers = trailers
		s.c.appendTrailerBlock(s.id, s.x.Response.Trailers)
		s.complete()
	}
	s.c.mu.Unlock()
	s.c.flush()
	return ends
}

// resetCode returns the code for resetting the client's stream after the response's body has failed with err.
func resetCode(err error) errorCode {
	if reset, ok := errors.AsType[*exchange.ResetError](err); ok {
		return errorCode(reset.ClientCode())
	}
	return codeInternal
}

// cutOff resets the stream, unless it has ended.
func (s *stream) cutOff(code errorCode) {
	s.c.mu.Lock()
	s.c.abort(s, code)
	s.c.mu.Unlock()
	s.c.flush()
}

// respond sends the response. The head is sent together with the first part of the body.
func (s *stream) respond() (err error) {
	defer func() {
		if cause := recover(); cause != nil {
			panics.Recovered(cause)
			s.logPanic(cause)
			err = errPanicked
		}
	}()
	r := &s.x.Response
	if !writable(r.Fields) {
		return errUnwritable
	}
	s.length = r.ContentLength
	switch {
	case r.Status == http.StatusNoContent: // RFC 9110 §8.6
		s.length = -1
		return s.send(nil, true)
	case s.x.Request.Method == http.MethodHead || r.Status == http.StatusNotModified:
		return s.send(nil, true)
	case r.Body == nil:
		s.length = min(s.length, 0) // stays -1 for a gRPC response without a body, which has no Content-Length
		return s.send(nil, true)
	}
	left := s.length
	if ready, tells := r.Body.(buffered); tells {
		data := ready.Buffered()
		// Buffered holds back the last bytes while trailers may follow, but an empty body has none to hold back.
		whole := int64(len(data)) == left && len(r.Trailers) == 0 && (left > 0 || !isCall(r.Body))
		// If the buffer of an HTTP/1.1 upstream is full, more data has probably arrived. That data is then sent
		// together with this part.
		more := left > int64(len(data)) && cap(data) == len(data) && !isCall(r.Body)
		n, err := s.sendNow(data, whole)
		ready.Discard(n)
		if !more || n < len(data) || err != nil {
			s.c.flush()
		}
		if err != nil || whole && n == len(data) {
			return err
		}
		left -= int64(n)
	} else if left < 0 { // the first byte may take long, so the head is sent at once
		if err := s.send(nil, false); err != nil {
			return err
		}
	}
	return s.sendBody(left)
}

// sendBody sends the rest of the body. left is the length of the rest, or negative if the length is unknown. sendBody
// holds no buffer while the client accepts no data.
func (s *stream) sendBody(left int64) error {
	for filled, small := false, 0; ; small++ {
		if filled {
			small = 0
		} else if small == streamParts && left < 0 {
			if err := s.followBody(); err != nil {
				return err
			}
		}
		capacity, err := s.awaitCapacity()
		if err != nil {
			return err
		}
		wantsLarge := capacity > smallPart && (filled || left > smallPart)
		p := s.c.takePart(wantsLarge && !pressure.Of(&s.x).IsLarge())
		n, last, err := s.readPart(p.b[:min(capacity, len(p.b))], left)
		left -= int64(n)
		filled = n >= smallPart
		if err == nil {
			err = s.send(p.b[:n], last)
		}
		s.c.releasePart(p)
		if err != nil || last {
			return err
		}
	}
}

// streamParts is the number of small parts in a row from which a body of unknown length counts as a stream of events.
const streamParts = 3

// followBody sends the parts of a stream as they arrive, if the body supports that. Read returns its end or its error.
func (s *stream) followBody() (err error) {
	source, ok := s.x.Response.Body.(asyncread.Socket)
	if !ok || source.Socket() == nil {
		return nil
	}
	p := s.c.takePart(false)
	defer s.c.releasePart(p)
	_ = asyncread.Follow(source, p.b, func(part []byte) error {
		err = s.send(part, false)
		if len(part) == len(p.b) { // no stream of small events after all
			return cmp.Or(err, asyncread.ErrStop)
		}
		return err
	})
	return err
}

// readPart reads the next part of the body. left is the length of the unread body, or negative if the length is
// unknown. last reports whether the body ends with this part.
func (s *stream) readPart(p []byte, left int64) (n int, last bool, err error) {
	if left >= 0 {
		p = p[:min(int64(len(p)), max(left, 1))] // at the end, one byte is enough to get io.EOF
	}
	n, err = s.x.Response.Body.Read(p)
	if err == nil && int64(n) == left && len(s.x.Response.Trailers) == 0 && !isCall(s.x.Response.Body) {
		err = s.readEnd() // if the body ends here, the DATA frame for this part can also end the stream
	}
	switch {
	case left >= 0 && int64(n) > left:
		err = errLonger
	case err == io.EOF && int64(n) < left:
		err = io.ErrUnexpectedEOF
	case err == io.EOF, err != nil && s.x.Unsubscribed():
		return n, true, nil
	}
	if err != nil {
		s.x.BodyErr = err
	}
	return n, false, err
}

// readEnd checks that the body has no more bytes after the expected last byte. It returns io.EOF if the body
// ends there.
func (s *stream) readEnd() error {
	for {
		var more [1]byte
		n, err := s.x.Response.Body.Read(more[:])
		if n > 0 {
			return errLonger
		}
		if err != nil {
			return err
		}
	}
}

// send sends p, and waits until the client accepts all of it. last reports whether p ends the response.
func (s *stream) send(p []byte, last bool) error {
	for {
		n, err := s.sendNow(p, last)
		s.c.flush()
		if err != nil || n == len(p) {
			return err
		}
		p = p[n:]
		if _, err := s.awaitCapacity(); err != nil {
			return err
		}
	}
}

// sendNow sends as much of p as the client accepts now. It sends the head first, unless the head was already
// sent. If last is true, the response ends after p: sendNow also sends the trailers once all of p was sent. The
// caller must call flush.
func (s *stream) sendNow(p []byte, last bool) (n int, err error) {
	c := s.c
	c.mu.Lock()
	defer c.mu.Unlock()
	for !s.begun && !s.gone && len(c.out) >= outputCapacity { // c.out is full if the client sends requests, but reads no responses
		if err := s.wait(); err != nil {
			return 0, err
		}
	}
	if s.gone {
		return 0, errClientLeft
	}
	trailers := last && hasTrailers(s.x.Response.Trailers)
	if !s.begun {
		s.begun = true
		s.body.due = 0 // stops the timeout for reading the request's body, see requestBody.wait
		end := last && len(p) == 0 && !trailers
		s.appendHead(end)
		if end {
			s.complete()
			return 0, nil
		}
	}
	n = s.appendData(p, last && !trailers)
	s.x.BytesOut += int64(n)
	if last && n == len(p) {
		if trailers {
			s.c.appendTrailerBlock(s.id, s.x.Response.Trailers)
		}
		s.complete()
	}
	return n, nil
}

// appendData appends as much of p as there is room for, and returns the number of bytes. If end is true, the stream
// ends after p.
func (s *stream) appendData(p []byte, end bool) (sent int) {
	sent = s.c.appendDataFrames(s.id, &s.sendWindow, p, end)
	if s.sent += sent; s.sent >= writePiece {
		s.waited, s.sent = 0, 0
	}
	return sent
}

// capacity returns how many bytes fit into the client's windows and into the output. c.mu is held.
func (s *stream) capacity() int { return s.c.room(s.sendWindow) }

// awaitCapacity waits until at least one byte can be sent, and returns the number of bytes that can be sent.
func (s *stream) awaitCapacity() (capacity int, err error) {
	c := s.c
	c.mu.Lock()
	defer c.mu.Unlock()
	for {
		if s.gone {
			return 0, errClientLeft
		}
		if capacity = s.capacity(); capacity > 0 {
			if capacity >= maxFrame {
				s.waited = 0
			}
			return capacity, nil
		}
		if err := s.wait(); err != nil {
			return 0, err
		}
	}
}

// wait waits for a window update, or for the end of a write. c.mu is held.
func (s *stream) wait() error {
	if s.late {
		return errSlowClient
	}
	c := s.c
	before := c.s.clock.Load()
	c.set(&s.sendDue, c.s.limits().WriteTimeout-s.waited)
	s.blocked = true
	c.blocked++
	s.canSend.Wait()
	c.blocked--
	s.blocked, s.sendDue = false, 0
	s.waited += time.Duration(c.s.clock.Load() - before)
	return nil
}

// complete ends a stream whose response was sent. If the client is still sending its request, the rest is discarded, or
// the client is told to stop (RFC 9113 §8.1). c.mu is held.
func (s *stream) complete() {
	c := s.c
	c.useless = 0
	if !s.ended && !c.linger(s) {
		c.appendReset(s.id, codeNone)
	}
	s.gone = true
	c.closed(s, !s.ended)
}
