package http1

import (
	"net"
	"time"

	"grapevine/gateway/protocol/epoll"
)

// A goroutine's stack is most of the memory of an idle connection. So the sweeper asks the goroutine to park its
// connection: to add it to an epoll set, and to end. A new goroutine resumes the connection when data arrives, or when
// the connection must be closed.
//
//	idle ──askToPark──► parking ──park──► parked ──resume──► idle
//	                       └──cancelParking──► busy

// Numbers of the sweeper's rounds for which a connection must be idle before it is parked.
const (
	parkAfter = 1
	// parkAgainAfter applies once a connection was resumed, so that a client with short pauses doesn't need a new
	// goroutine for each request.
	parkAgainAfter = int32(5 * time.Second / sweepEvery)
)

// parker parks connections. It belongs to the sweeper.
type parker struct {
	set *epoll.Set[*conn] // nil until the first connection is parked
}

// sweep parks c if it has been idle for long enough, and resumes it if its idle timeout has expired. If the kernel
// has no resources for the set, the connection keeps its goroutine.
func (p *parker) sweep(c *conn) {
	switch state := c.state.Load(); {
	case state == parked && c.in.due.Load() == alarmExpired:
		c.resume()
	case state != idle || c.loop.joined.Load():
		c.idleRounds = 0
	case c.idleRounds >= c.parkAfter && c.canPark:
		c.idleRounds, c.parkAfter = 0, parkAgainAfter
		if p.set == nil {
			p.set, _ = epoll.New((*conn).resume)
		}
		if p.set != nil {
			c.askToPark(p.set)
		}
	}
}

// close may only be called when no connection is parked or parking.
func (p *parker) close() {
	if p.set != nil {
		p.set.Close()
	}
}

// askToPark interrupts the goroutine's wait for a request.
func (c *conn) askToPark(set *epoll.Set[*conn]) {
	c.parkMu.Lock()
	defer c.parkMu.Unlock()
	switch {
	case !c.state.CompareAndSwap(idle, parking):
	case c.in.exact.Load(): // only a waiting goroutine notices a short idle timeout
		c.state.Store(idle)
	default:
		c.parkedIn = set
		c.stopReads()
	}
}

// cancelParking makes the connection busy if a request has arrived during or after askToPark. It returns false if the
// server has closed the connection.
func (c *conn) cancelParking() bool {
	c.parkMu.Lock()
	defer c.parkMu.Unlock()
	open := c.state.CompareAndSwap(parking, busy) || c.state.CompareAndSwap(idle, busy)
	return open && c.conn.SetReadDeadline(time.Time{}) == nil
}

// park is called when the wait for a request was interrupted. If it returns leaveParked, the calling goroutine must
// not use the connection any more. hasRead means that serveReady was called during the wait. Otherwise, TLS may have
// buffered a request, for which the epoll set would wait in vain.
func (c *conn) park(hasRead bool) nextStep {
	c.parkMu.Lock()
	defer c.parkMu.Unlock()
	if c.state.Load() != parking || c.conn.SetReadDeadline(time.Time{}) != nil {
		return closeConn
	}
	if !hasRead || c.parkedIn.Add(c.poll.socket, c) != nil {
		c.state.Store(idle)
		return keepWaiting
	}
	c.state.Store(parked)
	return leaveParked
}

// resume starts a goroutine for the connection if it is parked.
func (c *conn) resume() {
	c.parkMu.Lock()
	defer c.parkMu.Unlock()
	if c.state.CompareAndSwap(parked, idle) {
		c.parkedIn.Remove(c.poll.socket)
		go c.s.serveConn(c, keepWaiting)
	}
}

// isIdle reports whether the connection is between two requests, with or without a goroutine.
func (c *conn) isIdle() bool {
	state := c.state.Load()
	return state == idle || state == parking || state == parked
}

// closeIfIdle closes the connection if it is between two requests.
func (c *conn) closeIfIdle() (closed bool) { return c.closeLayerIfIdle(c.conn) }

// closeLayerIfIdle is closeIfIdle with the argument of closeWaiting.
func (c *conn) closeLayerIfIdle(layer net.Conn) (closed bool) {
	c.parkMu.Lock()
	wasParked := c.state.CompareAndSwap(parked, leaving)
	closed = wasParked || c.state.CompareAndSwap(parking, leaving) || c.state.CompareAndSwap(idle, leaving)
	c.parkMu.Unlock() // Close waits for serveReady, which may need the lock
	if wasParked {
		c.parkedIn.Remove(c.poll.socket)
		defer c.s.remove(c)
	}
	if closed {
		c.closeWaiting(layer)
	}
	return closed
}
