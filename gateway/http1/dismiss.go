package http1

import (
	"net"
	"net/netip"
	"slices"
	"time"

	"grapevine/internal/base/socket"
)

// dismissFreshAfter is freshFor for Dismiss. It is shorter, because new clients may wait for the end of all connections.
const dismissFreshAfter = 3 * time.Second

// Dismiss is like CloseAfterResponses. It also closes the connections without a request, and sends GOAWAY to the present
// clients of HTTP/2. Unlike Shutdown, it leaves the listeners open.
func (s *Server) Dismiss() {
	s.CloseAfterResponses()
	for _, c := range s.all() {
		if !c.closeIfIdle() && s.clock.Load()-c.acceptedAt > int64(dismissFreshAfter) {
			c.closeIfFresh()
		}
	}
	if h2, can := s.HTTP2.(interface{ Dismiss() }); can {
		h2.Dismiss()
	}
}

// Open counts the connections that were accepted before a time, at one of some local addresses. No addresses means all.
func (s *Server) Open(before time.Time, at []netip.Addr) (n int) {
	s.mu.Lock()
	limit := int64(before.Sub(s.epoch))
	s.mu.Unlock()
	for _, c := range s.all() {
		local, _ := socket.Innermost(c.conn).LocalAddr().(*net.TCPAddr)
		matches := len(at) == 0 || slices.Contains(at, local.AddrPort().Addr().Unmap())
		if matches && c.acceptedAt < limit {
			n++
		}
	}
	return n
}
