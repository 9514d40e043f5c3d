package progress

import (
	"errors"
	"net"
	"sync"
	"time"
)

// Conn returns a connection whose deadlines are postponed by progress. Each step that is read restarts the time for
// reading. Each step that is written also restarts the time for writing, because a response can only follow the end of
// its request. For less than a step, deadlines have their usual meaning.
func Conn(c net.Conn) net.Conn { return &conn{Conn: c} }

type conn struct {
	net.Conn

	mu               sync.Mutex // guards the fields below, and orders the changes of deadlines
	reading, writing limit
}

// limit is the time limit of one direction.
type limit struct {
	timeout time.Duration // 0 or less: there is no deadline, or it was set to abort the transfer
	bytes   int           // since the deadline was set or postponed
}

func limitAt(deadline time.Time) limit {
	if deadline.IsZero() {
		return limit{}
	}
	return limit{timeout: time.Until(deadline)}
}

// add counts bytes, and reports whether they complete a step.
func (l *limit) add(n int) bool {
	l.bytes += n
	if l.bytes < Step {
		return false
	}
	l.bytes = 0
	return true
}

func (l *limit) postpone(set func(time.Time) error) {
	if l.timeout > 0 {
		_ = set(time.Now().Add(max(l.timeout, Stall))) // only fails on a closed connection
	}
}

// NetConn returns the wrapped connection.
func (c *conn) NetConn() net.Conn { return c.Conn }

func (c *conn) SetDeadline(t time.Time) error {
	return errors.Join(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}

func (c *conn) SetReadDeadline(t time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.reading = limitAt(t)
	return c.Conn.SetReadDeadline(t)
}

func (c *conn) SetWriteDeadline(t time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.writing = limitAt(t)
	return c.Conn.SetWriteDeadline(t)
}

func (c *conn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.reading.add(n) {
		c.reading.postpone(c.Conn.SetReadDeadline)
	}
	return n, err
}

func (c *conn) Write(b []byte) (int, error) {
	n, err := Write(c.Conn, b, func() { c.wrote(Step) })
	c.wrote(n % Step)
	return n, err
}

func (c *conn) wrote(n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.writing.add(n) {
		c.writing.postpone(c.Conn.SetWriteDeadline)
		c.reading.postpone(c.Conn.SetReadDeadline)
	}
}
