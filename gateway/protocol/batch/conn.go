package batch

import (
	"net"
	"sync"
	"syscall"
	"time"

	"grapevine/internal/base/socket"
)

// Result is what has happened to a request. After any result but Sent, the connection must not be used again.
type Result uint8

// Results of a request.
const (
	// Sent means that the whole request was written.
	Sent Result = iota
	// Partial means that only a part of the request was written.
	Partial
	// Refused means that nothing was written, because data had arrived or the connection had failed.
	Refused
	// Withdrawn means that nothing was written, because Finish was called first.
	Withdrawn

	waiting
)

// Conn sends the requests of one connection in batches, one request at a time.
type Conn struct {
	conn  net.Conn
	raw   syscall.RawConn
	write func(fd uintptr) // method value of writeNow, created once

	// mu guards the fields below while the connection is in a batch. It is held during the write.
	mu      sync.Mutex
	result  Result
	request []byte // only set during the write
}

// Init sets the connection and its socket.
func (c *Conn) Init(conn net.Conn, raw syscall.RawConn) {
	c.conn, c.raw, c.write = conn, raw, c.writeNow
}

// Submit adds a copy of request to a batch. fd is the connection's descriptor. If Submit returns false, a batch is
// not worthwhile, and the caller must check the connection and send the request itself.
//
// Otherwise, the caller waits until the connection is readable, and calls Finish before it reads. If the request can't
// be sent, a read deadline in the past ends this wait.
func (c *Conn) Submit(fd uintptr, request []byte) bool {
	return len(request) <= maxMessageSize && localQueue().submit(func(b *batch) { b.addRequest(c, fd, request) })
}

// Finish returns the result of the last request. If the request still waits, it will never be sent.
func (c *Conn) Finish() Result {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.result == waiting {
		c.result = Withdrawn
	}
	return c.result
}

// send writes the request unless it was withdrawn. quiet means that nothing has arrived on the connection.
func (c *Conn) send(request []byte, quiet bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.result != waiting {
		return
	}
	c.result = Refused
	if quiet {
		c.request = request
		_ = c.raw.Control(c.write) // fails only if the connection is closed
		c.request = nil
	}
	if c.result != Sent {
		_ = c.conn.SetReadDeadline(time.Unix(1, 0)) // as above
	}
}

func (c *Conn) writeNow(fd uintptr) {
	switch n, errno := socket.Send(fd, c.request, 0); {
	case errno != 0:
	case n < len(c.request):
		c.result = Partial
	default:
		c.result = Sent
	}
}
