package http1

import (
	"net/netip"
	"slices"
	"sync"
)

// Abort ends the exchanges for which match returns true, and returns their number. If a response has not begun,
// the handler can still respond with an error. A response that has begun is cut off. A WebSocket receives a
// close frame, and has a second to respond. by and client are the arguments of Exchange.Hold; exchanges without
// Hold are not ended. match must be fast, and must not call the server.
func (s *Server) Abort(match func(by any, client netip.Addr) bool) (aborted int) {
	if s.HTTP2 != nil {
		aborted = s.HTTP2.Abort(match)
	}
	var ended sync.WaitGroup
	for _, c := range s.all() {
		if c.abort(match, &ended) {
			aborted++
		}
	}
	ended.Wait()
	if aborted > 0 && s.lastResponses.Load() {
		s.abortedAtStop.Store(true)
	}
	return aborted
}

// Unforwarded is for a server that is shutting down. It counts the connections on which a request may still arrive, or has not
// reached Exchange.Hold. Listeners that still accept count as one.
func (s *Server) Unforwarded() (n int) {
	if !s.draining.Load() {
		return 1
	}
	for _, c := range s.all() {
		if c.relay.Load() == nil && !c.exchangeCtx.Load().HasOwner() { // this includes all connections with HTTP/2
			n++
		}
	}
	if counter, counts := s.HTTP2.(interface{ Forwarded() int }); counts {
		n -= counter.Forwarded()
	}
	return n
}

// onlyAbortedRemain reports whether a stopping server has aborted exchanges, and has no others.
func (s *Server) onlyAbortedRemain() bool {
	counter, counts := s.HTTP2.(interface{ InProgress() int })
	if !s.abortedAtStop.Load() || (counts && counter.InProgress() > 0) {
		return false
	}
	return !slices.ContainsFunc(s.all(), func(c *conn) bool {
		ctx := c.exchangeCtx.Load()
		return ctx.exchange.Load() != nil && !ctx.Aborted()
	})
}

func (c *conn) abort(match func(by any, client netip.Addr) bool, ended *sync.WaitGroup) bool {
	ctx, r := c.exchangeCtx.Load(), c.relay.Load()
	if !ctx.Abort(match, r == nil) {
		return false
	}
	if r != nil { // a connection with a tunnel never serves another exchange
		ended.Go(r.goAway)
	}
	return true
}
