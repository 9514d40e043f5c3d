package http1

import (
	"net"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/gateway/protocol/eventloop"
)

// Poison makes the server overwrite each buffer when it is released. Call it before serving anything.
func Poison() { poisoning = true }

// ProxyHeaderSize is proxyHeaderSize, for tests.
var ProxyHeaderSize = proxyHeaderSize

// Parked returns the number of connections without a goroutine.
func (s *Server) Parked() (n int) {
	for _, c := range s.all() {
		if c.state.Load() == parked {
			n++
		}
	}
	return n
}

// ParkAgain asks the idle connections that were parked before to park now.
func (s *Server) ParkAgain() {
	for _, c := range s.all() {
		c.parkMu.Lock()
		set := c.parkedIn
		c.parkMu.Unlock()
		if set != nil {
			c.askToPark(set)
		}
	}
}

// ExpireReads makes the current read timeouts due in the sweeper's next round.
func (s *Server) ExpireReads() {
	for _, c := range s.all() {
		c.in.due.Store(1)
	}
}

// TextEnd is textEnd, for tests.
var TextEnd = textEnd

// InLoops returns the number of connections that wait for a request in a loop.
func (s *Server) InLoops() (n int) {
	for _, c := range s.all() {
		if state := c.state.Load(); (state == idle || state == fresh) && c.loop.joined.Load() {
			n++
		}
	}
	return n
}

// NeverPause lets a request block its loop without a time limit. A busy machine then moves no connection out of a
// loop, and a missing call of beforeBlocking makes a test hang.
func (s *Server) NeverPause() { s.loops.CheckEvery = time.Hour }

// LoopAtAnyRate keeps connections in loops however few requests they have.
func (s *Server) LoopAtAnyRate() { s.loops.anyRate = true }

// CountRounds counts rounds of the sweeper with these rates of requests, for a server with LoopAtAnyRate.
func (s *Server) CountRounds(perSecond ...int) {
	var l loops
	l.light.Store(s.loops.light.Load())
	for _, rate := range perSecond {
		l.countRound(rate / int(time.Second/sweepEvery))
	}
	s.loops.light.Store(l.light.Load())
}

// OnlyLink returns the connection of an upstream that has one.
func (u *Upstream) OnlyLink() (conn net.Conn) {
	u.pool.mu.Lock()
	defer u.pool.mu.Unlock()
	for l := range u.pool.all {
		conn = l.conn
	}
	return conn
}

// RunsInLoop reports whether x is served by a task that is not detached.
func RunsInLoop(x *exchange.Exchange) bool { return taskOf(x).Loop() != eventloop.ID{} }

// SmallRequest is the size up to which a whole request needs no page.
const SmallRequest = smallRequest

// HoldsPage reports whether an exchange of the server holds a page for its request. Only its handler may call it.
func HoldsPage(x *exchange.Exchange) bool {
	return x.Request.Body.(*requestBody).t.borrowed != nil
}

// Parse parses a head as an Upstream does.
func (h *ResponseHead) Parse(b []byte, seen int, method string) (n int, err error) {
	return h.parseUpTo(maxResponseHead, b, seen, method)
}

// ServeConn serves one connection until it ends, and closes it. A TLS handshake is included in the time limit
// for the first head.
func (s *Server) ServeConn(conn net.Conn) {
	if c := s.admit(conn, false); c != nil {
		s.serveConn(c, beginConn)
	}
}
