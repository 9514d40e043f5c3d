package http1

import (
	"net"
	"net/netip"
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

// ConnFilter selects connections by the addresses of their sockets, which have no zones and are not mapped to IPv6.
type ConnFilter func(local, remote netip.AddrPort) bool

// Open counts the selected connections that were accepted before a time.
func (s *Server) Open(before time.Time, selects ConnFilter) (n int) {
	s.mu.Lock()
	limit := int64(before.Sub(s.epoch))
	s.mu.Unlock()
	for _, c := range s.all() {
		if c.matches(selects) && c.acceptedAt < limit {
			n++
		}
	}
	return n
}

// Peers returns exchange.Request.Peer of the selected connections that serve requests.
func (s *Server) Peers(selects ConnFilter) (peers []netip.AddrPort) {
	for _, c := range s.all() {
		if c.matches(selects) && c.state.Load() == busy {
			peers = append(peers, c.peer)
		}
	}
	return peers
}

func (c *conn) matches(selects ConnFilter) bool {
	plain := func(address net.Addr) netip.AddrPort {
		tcp, _ := address.(*net.TCPAddr) // nil has the zero AddrPort
		return netip.AddrPortFrom(tcp.AddrPort().Addr().Unmap().WithZone(""), tcp.AddrPort().Port())
	}
	inner := socket.Innermost(c.conn)
	return selects(plain(inner.LocalAddr()), plain(inner.RemoteAddr()))
}
