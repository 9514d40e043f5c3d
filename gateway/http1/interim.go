package http1

import (
	"net/http"

	"grapevine/gateway/exchange"
)

// interim relays an informational response. A 100 is only relayed if the client waits for it and has not
// received one. 101 is ignored here, because it is a final response.
func (t *requestState) interim(status int, fields exchange.Fields) {
	t.mu.Lock()
	defer t.mu.Unlock()
	wanted := status != http.StatusContinue || t.expects
	if t.begun || !wanted || status < 100 || status == http.StatusSwitchingProtocols || status >= 200 {
		return
	}
	if status == http.StatusContinue {
		t.expects = false
	}
	out := pages.Get().(*page)
	defer out.release()
	head, err := AppendResponseHead(out.b[:0], &exchange.Response{Status: status, Fields: fields}, NoBody, -1, "")
	if err == nil {
		_ = t.c.write(head, t.c.s.writeTimeout()) // if this fails, the final head fails too
	}
}

// sendContinue sends a 100 (Continue) if the client waits for it. It does nothing if a part of the body has
// arrived, or if the response has begun (RFC 9110 §10.1.1).
func (t *requestState) sendContinue() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.expects && !t.begun && t.pending() == 0 {
		_ = t.c.write([]byte("HTTP/1.1 100 Continue\r\n\r\n"), t.c.s.writeTimeout()) // if this fails, reading the body fails too
	}
	t.expects = t.expects && t.begun
}

// waitsForContinue reports whether the client may never send the body, because it still waits for a 100.
func (t *requestState) waitsForContinue() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.expects && t.pending() == 0
}

// send writes a part of the final response. After that, no interim responses are sent.
func (t *requestState) send(p []byte) error {
	c, first := t.c, !t.begun
	if first {
		t.begin()
	}
	switch {
	case c.below != nil && c.maySeal(len(p), first):
		return c.writeSealed(p, c.s.writeTimeout())
	case first:
		p = c.writeInBatch(p)
	}
	if p = c.writeInLoop(p); len(p) == 0 {
		return nil
	}
	return c.write(p, c.s.writeTimeout())
}

// begin is called before the final head is written.
func (t *requestState) begin() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.begun = true
}
