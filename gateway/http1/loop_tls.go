package http1

import "syscall"

// maxSealed is the size of the largest write with TLS that a task can pass to its loop. Larger ones bypass
// divertRecord, because they delay their first records with socket.Conn.More.
const maxSealed = 16 << 10

// sealedRead has the argument and the result of receiveSealed, so that the call allocates nothing.
type sealedRead struct {
	receive func(fd uintptr)
	arrived bool
	errno   syscall.Errno
}

// serveSealed is like serveReceived for a task with TLS, but first reads the request. A second request that has arrived
// already is left to a goroutine, so that a client can't occupy the loop.
func (c *conn) serveSealed() nextStep {
	if step := c.receiveSealed(true); step != readRequest {
		return step
	}
	if step := c.serveReceived(); step != keepWaiting {
		return step
	}
	return c.receiveSealed(false)
}

// receiveSealed calls receiveRequest for an idle connection with TLS. A loop may wait for the connection only after the
// result keepWaiting, because it doesn't see records that crypto/tls has buffered.
func (c *conn) receiveSealed(arrived bool) nextStep {
	if c.loop.sealed == nil {
		r := new(sealedRead)
		r.receive = func(fd uintptr) { r.errno = c.receiveRequest(fd, r.arrived) }
		c.loop.sealed = r
	}
	r := c.loop.sealed
	r.arrived = arrived
	switch err := c.poll.socket.Control(r.receive); {
	case c.t != nil:
		return readRequest
	case err == nil && r.errno == syscall.EAGAIN:
		return keepWaiting
	}
	return closeConn
}
