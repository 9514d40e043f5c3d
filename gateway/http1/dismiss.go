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
	s.CloseIdle()
	if h2, can := s.HTTP2.(interface{ Dismiss() }); can {
		h2.Dismiss()
	}
}

// CloseIdle closes the HTTP/1.1 connections without a request, except new ones.
func (s *Server) CloseIdle() {
	for _, c := range s.all() {
		if !c.closeIfIdle() && s.clock.Load()-c.acceptedAt > int64(dismissFreshAfter) {
			c.closeIfFresh()
		}
	}
}

// Open counts the connections that were accepted before a time, at one of some local addresses. No addresses means all.
func (s *Server) Open(before time.Time, at []netip.Addr) (n int) {
	s.mu.Lock()
	limit := int64(before.Sub(s.epoch))
	s.mu.Unlock()
	for _, c := range s.all() {
		if c.isAt(at) && c.acceptedAt < limit {
			n++
		}
	}
	return n
}

// Peers returns exchange.Request.Peer of the connections that serve requests at one of some local addresses.
func (s *Server) Peers(at []netip.Addr) (peers []netip.AddrPort) {
	for _, c := range s.all() {
		if c.isAt(at) && c.state.Load() == busy {
			peers = append(peers, c.peer)
		}
	}
	return peers
}

func (c *conn) isAt(addresses []netip.Addr) bool {
	local, _ := socket.Innermost(c.conn).LocalAddr().(*net.TCPAddr)
	return len(addresses) == 0 || slices.Contains(addresses, local.AddrPort().Addr().Unmap())
}
