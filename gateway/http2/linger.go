package http2

import (
	"slices"
	"time"
)

const (
	// discardFor is how long the server receives and discards the rest of a request after its response.
	discardFor = 5 * time.Second
	// maxDiscarded is the maximum number of bytes of a request that are discarded after its response.
	maxDiscarded = 64 << 20
	// maxLingering is the maximum number of lingering requests on a connection.
	maxLingering = 16
)

// lingering is a request whose response is complete, but whose body is still arriving. The rest of the body is
// discarded.
type lingering struct {
	id   uint32
	left int64 // number of bytes that may yet arrive
	due  int64 // when the client is told to stop sending the body
}

// linger starts to receive and discard the rest of a request whose response is complete. A RST_STREAM frame would
// tell the client to stop sending, but some clients, such as curl 7.88, would then lose the response. If linger
// returns false, the caller must send this frame nevertheless. c.mu is held.
func (c *conn) linger(s *stream) bool {
	left, open := s.body.left, int64(s.body.recv.open-c.withheld)
	// Only a refused upload may need more than its window. After a success, curl 7.88 would send it all and then hang, and
	// streams such as gRPC streams have no end to wait for.
	needsWindow := s.expects || s.head.length < 0 || left > open
	if s.x.Response.Status < 300 && needsWindow {
		return false
	}
	if s.head.length < 0 {
		left = maxDiscarded
	}
	if left > maxDiscarded || len(c.lingering) == maxLingering {
		return false
	}
	if more := left - open; more > 0 { // otherwise the client would wait for a window update
		c.output()
		c.out = appendNumber(c.out, frameWindowUpdate, s.id, uint32(more))
	}
	l := lingering{id: s.id, left: left}
	c.set(&l.due, discardFor)
	c.lingering = append(c.lingering, l)
	return true
}

// discard handles n received bytes of a lingering request. end reports whether the request ends with them.
// discard returns false if no lingering request has this id. c.mu is held.
func (c *conn) discard(id uint32, n int, end bool) bool {
	i := slices.IndexFunc(c.lingering, func(l lingering) bool { return l.id == id })
	if i < 0 {
		return false
	}
	c.lingering[i].left -= int64(n)
	switch {
	case end:
		c.lingering = slices.Delete(c.lingering, i, i+1)
	case c.lingering[i].left < 0:
		c.stopLingering(i)
	}
	return true
}

// stopLingering tells the client to stop sending a request's body (RFC 9113 §8.1). c.mu is held.
func (c *conn) stopLingering(i int) {
	c.appendReset(c.lingering[i].id, codeNone)
	c.lingering = slices.Delete(c.lingering, i, i+1)
}

// expireLingering handles the lingering requests whose time has expired: it tells the client to stop sending
// their bodies. next is when the next lingering request expires, or noTimeout. c.mu is held.
func (c *conn) expireLingering(now int64) (next int64) {
	next = noTimeout
	for i := len(c.lingering) - 1; i >= 0; i-- {
		if due := c.lingering[i].due; due > now {
			next = min(next, due)
			continue
		}
		c.stopLingering(i)
		c.startWriter()
	}
	return next
}
