package http1

import (
	"io"

	"grapevine/gateway/exchange"
)

// Buffered may be implemented by a request's body, so that its beginning can be sent together with the head.
type Buffered interface {
	io.Reader
	// Buffered returns the number of bytes that Read can return next without waiting for the client. There may
	// be more.
	Buffered() int
}

type requestBodyError struct{ err error }

func (e *requestBodyError) Error() string { return e.err.Error() }

// fillFirst appends the part of the body that is already in memory to the head. whole is true if nothing is left
// to send.
func (a *upstreamAttempt) fillFirst() (whole bool, err error) {
	r := &a.x.Request
	if r.Body == nil {
		return true, nil
	}
	b, ok := r.Body.(Buffered)
	if !ok {
		return false, nil
	}
	if chunked(r) {
		return a.fillChunk(b)
	}
	return a.fillLength(b, r.ContentLength)
}

// chunked reports whether AppendRequestHead chooses the chunked coding.
func chunked(r *exchange.Request) bool { return r.ContentLength < 0 || len(r.Trailers) > 0 }

// fillLength appends as much of the body as there is room for. A body that is completely in memory is read up to
// io.EOF.
func (a *upstreamAttempt) fillLength(b Buffered, length int64) (whole bool, err error) {
	for a.out < len(a.buf) && int64(a.sent) < length && b.Buffered() > 0 {
		n, err := a.readFirst(b, a.buf[a.out:])
		a.out, a.sent = a.out+n, a.sent+n
		if err == io.EOF && int64(a.sent) == length {
			return true, nil
		} else if err != nil {
			return false, bodyEndError(err)
		}
	}
	if int64(a.sent) < length {
		return false, nil
	}
	a.bodyRead = true
	return true, checkBodyEnd(b, int64(a.sent), length)
}

// fillChunk appends what is in memory as the first chunk.
func (a *upstreamAttempt) fillChunk(b Buffered) (whole bool, err error) {
	begin := a.out + ChunkHeadroom
	end := len(a.buf) - len("\r\n")
	if b.Buffered() == 0 || begin >= end {
		return false, nil
	}
	n, err := a.readFirst(b, a.buf[begin:end])
	out := AppendChunk(a.buf[:a.out], a.buf[begin:begin+n]) // moves the data directly after its size line
	switch {
	case err == io.EOF:
		out = AppendLastChunk(out, a.x.Request.Trailers)
	case err != nil:
		return false, bodyEndError(err)
	}
	a.buf, a.out = out[:cap(out)], len(out)
	return err == io.EOF, nil
}

func (a *upstreamAttempt) readFirst(b Buffered, p []byte) (int, error) {
	a.bodyRead = true
	return b.Read(p)
}

// checkBodyEnd checks that a body ends after n bytes, and that the announced length was n.
func checkBodyEnd(body io.Reader, n, length int64) error {
	var b [1]byte
	more, err := body.Read(b[:])
	switch {
	case more > 0 || n > length:
		return &requestBodyError{errBodyLonger}
	case err == io.EOF && n < length:
		return &requestBodyError{io.ErrUnexpectedEOF}
	case err == io.EOF || err == nil:
		return nil
	}
	return &requestBodyError{err}
}

func bodyEndError(err error) error {
	if err == io.EOF {
		err = io.ErrUnexpectedEOF
	}
	return &requestBodyError{err}
}

// send writes the part of the request that is in memory. If that is the whole request, it also waits for the
// first bytes of the response. Otherwise another goroutine sends the rest while this one waits for the head.
func (a *upstreamAttempt) send(whole bool) error {
	a.from, a.to = 0, 0
	if whole {
		return a.sendWhole()
	}
	l := a.link
	l.setDeadline(a.bounds.Idle)
	n, err := l.conn.Write(a.buf[:a.out])
	if a.wrote = n > 0; err != nil {
		return a.handleSendError(err)
	}
	if !l.clearDeadline() || !l.reset() {
		return errLinkEnded
	}
	a.bodyRead = true
	a.sender = startSender(a)
	return nil
}

// handleSendError handles a failed write. If something was sent before, the destination may still respond, so
// the error is only recorded. So it is after a TLS handshake, because an alert may tell why the connection has ended.
func (a *upstreamAttempt) handleSendError(err error) error {
	if !a.wrote && (a.reused || a.link.rawIO.tls == nil) {
		return err
	}
	a.writeErr = err
	return nil
}

func (a *upstreamAttempt) sendWhole() error {
	a.link.setDeadline(a.bounds.Timeout)
	sent, n, err := a.link.sendAndRead(a)
	a.wrote, a.answered, a.to = sent > 0, n > 0, n
	if err != nil && sent < a.out {
		return a.handleSendError(err)
	}
	return err
}
