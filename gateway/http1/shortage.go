package http1

import (
	"cmp"
	"math"
	"slices"

	"grapevine/internal/base/socket"
)

// Reserve collects the idle connections of several servers, which give way when the process has no free descriptor.
type Reserve interface {
	// Offer adds a function that closes some idle connections, and returns their number.
	Offer(closeIdle func() int) (withdraw func())
	// Free calls these functions.
	Free() (closed int)
}

func (s *Server) freeDescriptors() (closed int) {
	if s.Reserve != nil {
		return s.Reserve.Free()
	}
	return s.closeLongestIdle()
}

// minClosed is the minimum number of connections that closeLongestIdle closes. If fewer connections are idle, it
// closes them all. It closes several connections at once, because serving a new client can need more than one file
// descriptor.
const minClosed = 16

// closeLongestIdle closes the client connections that have been idle for longest. It closes a sixteenth of the
// idle connections, but at least minClosed, and returns their number.
func (s *Server) closeLongestIdle() (closed int) {
	type waiting struct {
		c   *conn
		due int64 // when its idle timeout ends; the earlier, the longer it has been idle
	}
	var idles []waiting
	for _, c := range s.all() {
		if c.isIdle() {
			// The alarm is not set if a request has just arrived, or if the idle timeout is short.
			idles = append(idles, waiting{c, cmp.Or(c.in.due.Load(), math.MaxInt64)})
		}
	}
	slices.SortFunc(idles, func(a, b waiting) int { return cmp.Compare(a.due, b.due) })
	for _, w := range idles[:min(len(idles), max(minClosed, len(idles)/16))] {
		if w.c.closeLayerIfIdle(socket.Innermost(w.c.conn)) { // TLS could wait for the client, in order to send an alert
			closed++
		}
	}
	if s.HTTP2 != nil {
		closed += s.HTTP2.CloseIdle()
	}
	return closed
}

// hasCapacity reports whether the server may accept another connection. If MaxConnections is reached, hasCapacity first
// closes idle connections.
func (s *Server) hasCapacity() bool {
	most := s.limits().MaxConnections
	if most == 0 {
		return true
	}
	return s.Connections() < most || s.closeLongestIdle() > 0
}
