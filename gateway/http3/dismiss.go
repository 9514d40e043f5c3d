package http3

import (
	"time"
)

// Dismiss tells the present clients to send no more requests. Unlike Shutdown, it still accepts connections.
func (s *Server) Dismiss() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.conns {
		c.dismiss()
	}
}

// Open is like http1.Server.Open after Dismiss, but for all connections. It leaves out the connections whose clients have had
// time to read the last response, because some clients keep those open without using them.
func (s *Server) Open(before time.Time) (n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.conns {
		inUse := c.busy.Load() > 0 || isWithin(keepForEnd, c.ended.Load()) || time.Since(c.opened) < keepForEnd
		if inUse && c.opened.Before(before) {
			n++
		}
	}
	return n
}

// Delay leaves the first packets of new connections unanswered until end is called, so that clients repeat them.
func (s *Server) Delay() (end func()) {
	ended := make(chan struct{})
	s.delay.Store(&ended)
	return func() { close(ended) }
}
