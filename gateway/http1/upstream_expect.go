package http1

import (
	"errors"
	"net/http"
	"os"
)

// expectContinue is the end of a request's head that asks for a 100 (Continue).
const expectContinue = "Expect: 100-continue\r\n\r\n"

// shouldExpect100 reports whether to wait for a 100 (Continue) before sending the body, so
// that the destination can refuse it by the head alone (RFC 9110 §10.1.1). It returns
// false if part of the body has already arrived from the client.
func (a *upstreamAttempt) shouldExpect100() bool {
	r := &a.x.Request
	if !r.Expects || r.Body == nil || a.bounds.Continue == 0 || r.Fields.Has("Expect") {
		return false
	}
	b, tells := r.Body.(Buffered)
	return !tells || b.Buffered() == 0
}

// sendHead sends the head without the body, and starts the timeout for the destination's 100 (Continue).
func (a *upstreamAttempt) sendHead(bool) error {
	a.from, a.to = 0, 0
	l := a.link
	l.setDeadline(a.bounds.Idle)
	n, err := l.conn.Write(a.buf[:a.out])
	if a.wrote = n > 0; err != nil {
		return err
	}
	if !l.clearDeadline() || !l.reset() {
		return errLinkEnded
	}
	l.setReadDeadline(a.bounds.Continue)
	return nil
}

// handleContinue starts to send the body after the destination's 100 (Continue), or if err is the timeout of the wait
// for it. It reports whether it did.
func (a *upstreamAttempt) handleContinue(err error) (bool, error) {
	if !a.expects100 || err == nil && a.head.Status != http.StatusContinue || err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
		return false, err
	}
	a.expects100 = false
	if !a.link.clearDeadline() || !a.link.reset() {
		return false, errLinkEnded
	}
	a.bodyRead = true
	a.sender = startSender(a)
	return true, nil
}
