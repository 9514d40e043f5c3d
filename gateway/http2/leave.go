package http2

import (
	"net/netip"
	"time"

	"grapevine/internal/base/socket"
)

// leaving is the progress of a connection's shutdown.
type leaving int

const (
	staying leaving = iota
	// told: a GOAWAY frame has told the client to send no more requests. Requests that the client has already
	// sent are still served (RFC 9113 §6.8).
	told
	// finishing: new requests are ignored. The connection ends after the current requests.
	finishing
	// left: the connection has failed. All frames are ignored.
	left
)

const (
	// leavePing is the payload of the PING frame that follows the first GOAWAY frame. The client's answer shows that it
	// has received the GOAWAY frame, and that all its earlier requests have arrived.
	leavePing = "leaving."
	// leaveWait is the timeout for the answer to leavePing.
	leaveWait = time.Second
	// lingerFor is how long the client has to close the connection after the server's last frame. If the server
	// closed the connection at once, the client could receive a TCP reset before it has read the last response.
	lingerFor = 2 * time.Second
	// maxStall is how long after the last request, or after the last acknowledged byte, the server waits for the
	// acknowledgement of the rest.
	maxStall = 10 * time.Second
)

// leave tells the client to send no more requests, and ends the connection after the last request. If begin was
// not called yet, leave does nothing. serve then calls leave after begin.
func (c *conn) leave() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.begun || c.leaving != staying || c.dead {
		return
	}
	c.leaving = told
	c.output()
	c.out = appendGoAway(c.out, maxID, codeNone)
	c.out = appendPing(c.out, 0, []byte(leavePing))
	c.set(&c.leaveDue, leaveWait)
	c.startWriter()
}

// leaveNow ends the connection after the requests that have already arrived. Later requests are ignored. c.mu is
// held. The caller must make sure that c.out is written.
func (c *conn) leaveNow() {
	c.leaving, c.leaveDue = finishing, 0
	c.output()
	c.out = appendGoAway(c.out, c.servedID, codeNone)
}

// fail cancels all requests and ends the connection, because the client has violated the protocol, has exceeded
// a limit, or was too slow. c.mu is held. The caller must make sure that c.out is written.
func (c *conn) fail(code errorCode) {
	if c.leaving == left || c.dead {
		return
	}
	c.leaving, c.lingering = left, nil
	c.streams.each(func(s *stream) {
		s.end()
		c.closed(s, false)
	})
	c.output()
	c.out = appendGoAway(c.out, c.servedID, code)
}

// startWriter starts writing c.out in another goroutine, unless a goroutine is already writing. c.mu is held.
func (c *conn) startWriter() {
	if !c.writing && !c.dead {
		c.writing = true
		c.s.workers.run((*writer)(c))
	}
}

// mustHangUp reports whether the server must close its side of the connection, because the last frame was written.
// c.mu is held.
func (c *conn) mustHangUp() bool {
	return c.leaving >= finishing && c.streams.count == 0 && len(c.lingering) == 0 && len(c.out) == 0 && !c.hungUp && !c.dead
}

// hangUp closes the server's side of the connection. The client must close the connection within lingerFor after it has
// received everything. c.mu is held.
func (c *conn) hangUp() {
	c.hungUp = true
	half, ok := c.conn.(interface{ CloseWrite() error })
	if !ok {
		c.die()
		return
	}
	linger := lingerFor
	if c.givesWay {
		linger = 0 // expire still waits for bytes that are on their way
	}
	c.set(&c.lingerDue, linger)
	c.delivery = delivery{acknowledged: socket.StatsOfConn(c.conn).Acknowledged, advancedAt: c.quietAt}
	c.writing = true
	c.mu.Unlock()
	err := half.CloseWrite() // may block, because a TLS connection first sends a close_notify alert
	c.mu.Lock()
	if c.writing = false; err != nil {
		c.die()
	}
}

// delivery is the progress of the bytes that the kernel still had at hangUp.
type delivery struct {
	acknowledged uint64 // at the last check
	advancedAt   int64
	pending      bool // at the last check, some bytes were not acknowledged
}

// isDelivering reports whether responses may still be on their way after hangUp. A client sends WINDOW_UPDATE frames while
// it receives them. A closed socket would answer with a TCP reset, and discard the rest. c.mu is held.
func (c *conn) isDelivering(now int64) bool {
	d, stats := &c.delivery, socket.StatsOfConn(c.conn)
	if stats.Acknowledged > d.acknowledged {
		d.acknowledged, d.advancedAt = stats.Acknowledged, now
	}
	wasPending := d.pending // the client then needs time to read the last bytes
	d.pending = stats.Awaits || stats.Unsent
	return (d.pending || wasPending) && now-d.advancedAt < int64(maxStall) && c.leaving != left && c.servedID > 0
}

// idleSince returns when the last request ended. idle is false if the connection has a request, has never had
// one, or is shutting down.
func (c *conn) idleSince() (since int64, idle bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.quietAt, c.streams.count == 0 && c.leaving == staying && c.lastID > 0
}

// closeIfIdle starts to close the connection if it has no requests. It returns false if there are requests, or
// if the connection is already closing.
func (c *conn) closeIfIdle() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.streams.count > 0 || c.leaving >= finishing || c.dead {
		return false
	}
	c.givesWay = true
	c.leaveNow()
	c.startWriter()
	return true
}

// abortExchange ends the requests for which match returns true. See Server.Abort.
func (c *conn) abortExchange(match func(by any, client netip.Addr) bool) (aborted int) {
	c.endTunnels(func(s *stream) bool {
		matches := s.ctx.Abort(match, !s.hasOpenTunnel())
		if matches {
			aborted++
		}
		return matches
	})
	return aborted
}

// endTunnels calls match for all streams, and sends a close frame to each WebSocket for which match returns
// true.
func (c *conn) endTunnels(match func(s *stream) bool) {
	c.mu.Lock()
	var tunnels []*tunnel
	c.streams.each(func(s *stream) {
		if match(s) && s.hasOpenTunnel() {
			tunnels = append(tunnels, s.tunnel)
		}
	})
	c.mu.Unlock()
	for _, t := range tunnels {
		t.goAway()
	}
}
