package http1

import (
	"net/http"
)

// accept fills in the exchange's response from the final head.
func (a *upstreamAttempt) accept() error {
	if a.head.Status == http.StatusSwitchingProtocols {
		return a.acceptSwitch()
	}
	h := &a.head
	a.keep = h.KeepAlive && a.writeErr == nil && !a.expects100 // if expects100 is set, the destination may still expect the body
	a.link.maxIdle = h.idleFor
	a.body, a.left = h.Framing, h.ContentLength
	if h.Status == http.StatusResetContent {
		a.acceptReset()
	}
	a.settleSender()
	if !a.link.clearDeadline() || !a.link.reset() {
		return errLinkEnded
	}
	a.bodyAt = a.from
	a.fillResponse()
	if a.body == NoBody || a.body == ByLength && a.left <= int64(a.to-a.from) {
		a.detach()
	}
	return nil
}

// acceptReset handles a 205, which has no content. Only a length of 0 is accepted as such; otherwise the
// connection is closed, and any content is not read (RFC 9110 §15.3.6).
func (a *upstreamAttempt) acceptReset() {
	a.keep = a.keep && a.body == ByLength && a.left == 0
	a.body, a.head.ContentLength = NoBody, 0
}

// settleSender decides whether to send the rest of a request whose response has arrived early. If the status is
// an error, the rest is useless and the client should get the response at once (RFC 9112 §9.5). Otherwise the
// destination may still be reading, for example an echo server.
func (a *upstreamAttempt) settleSender() {
	if !a.sender.headArrived() || a.head.Status < 400 {
		return
	}
	a.keep = false
	if a.unwatch == nil || a.unwatch() { // stop watching first, because abandoning the body may cancel the context
		a.unwatch = nil
		a.sender.abandon()
	}
}

func (a *upstreamAttempt) fillResponse() {
	r, h := &a.x.Response, &a.head
	r.Status = h.Status
	r.SetPhrase(h.Phrase)
	r.Fields, h.Fields = h.Fields, nil
	r.ContentLength = h.ContentLength
	if r.Trailers = r.Trailers[:0]; a.body == ByChunks {
		r.Trailers = append(r.Trailers, h.Trailers...)
	}
	r.Body, r.Tunnel = a, nil
}

// detach returns the link to the pool, since the rest of the body is in memory.
func (a *upstreamAttempt) detach() {
	rest := int64(a.to - a.from)
	if a.body == NoBody {
		a.left = 0
	}
	a.keep = a.keep && rest == a.left // otherwise something followed the response
	a.to = a.from
	a.release()
	a.to = a.from + int(a.left)
	a.body = ByLength
}
