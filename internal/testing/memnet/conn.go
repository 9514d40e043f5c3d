package memnet

import (
	"io"
	"net"
	"os"
	"slices"
	"syscall"
	"time"
)

type conn struct {
	host          *Host
	local, remote *net.TCPAddr
	peer          *conn
	in, out       *pipe

	readBy, writeBy time.Time
	gone            bool // closed or crashed
	ended           bool // the writing side is closed
	writing         bool // a Write is in progress; others wait, so that writes are not interleaved
}

func connect(h *Host, from *net.TCPAddr, other *Host, to *net.TCPAddr) (near, far *conn) {
	near = &conn{host: h, local: from, remote: to}
	far = &conn{host: other, local: to, remote: from}
	there := &pipe{net: h.net, way: way{h.ip, other.ip}, dial: way{h.ip, other.ip}, to: far}
	back := &pipe{net: h.net, way: way{other.ip, h.ip}, dial: there.dial, to: near}
	near.peer, near.out, near.in = far, there, back
	far.peer, far.out, far.in = near, back, there
	h.net.pipes = append(h.net.pipes, there, back)
	h.conns = append(h.conns, near)
	other.conns = append(other.conns, far)
	return near, far
}

func (c *conn) LocalAddr() net.Addr  { return c.local }
func (c *conn) RemoteAddr() net.Addr { return c.remote }

func (c *conn) Read(b []byte) (int, error) {
	c.host.net.mu.Lock()
	defer c.host.net.mu.Unlock()
	n, err := c.read(b)
	if err != nil && err != io.EOF {
		err = c.opError("read", err)
	}
	return n, err
}

func (c *conn) read(b []byte) (int, error) {
	for {
		if c.gone {
			return 0, net.ErrClosed
		}
		if passed(c.readBy) {
			return 0, os.ErrDeadlineExceeded
		}
		if len(b) == 0 {
			return 0, nil
		}
		n, end := c.in.take(b)
		switch {
		case n > 0:
			return n, nil
		case end:
			return 0, io.EOF
		case c.in.arrived(c.in.broken):
			return 0, syscall.ECONNRESET
		}
		c.host.net.wait(&c.in.changed, nil, earliest(c.in.due(), c.readBy))
	}
}

func (c *conn) Write(b []byte) (int, error) {
	c.host.net.mu.Lock()
	defer c.host.net.mu.Unlock()
	n, err := c.write(b)
	if err != nil {
		err = c.opError("write", err)
	}
	return n, err
}

func (c *conn) write(b []byte) (n int, err error) {
	for c.writing {
		if err := c.writeProblem(); err != nil {
			return 0, err
		}
		c.waitToWrite()
	}
	c.writing = true
	defer func() {
		c.writing = false
		c.out.changed.Notify()
	}()
	if err := c.writeProblem(); err != nil {
		return 0, err
	}
	for n < len(b) {
		capacity := min(window-c.out.bytes, len(b)-n)
		if capacity > 0 {
			c.push(b[n : n+capacity])
			n += capacity
			continue
		}
		c.waitToWrite()
		if err := c.writeProblem(); err != nil {
			return n, err
		}
	}
	return n, nil
}

// push sends bytes for which there is room. If the other end is gone but its host is up, it sends a reset.
func (c *conn) push(b []byte) {
	c.host.sent.Writes++
	c.host.sent.Bytes += uint64(len(b))
	c.out.write(b)
	if c.peer.gone && !c.peer.host.down {
		c.peer.refuse()
	}
}

func (c *conn) writeProblem() error {
	switch {
	case c.gone:
		return net.ErrClosed
	case c.ended:
		return syscall.EPIPE
	case c.in.arrived(c.in.broken):
		return syscall.ECONNRESET
	case passed(c.writeBy):
		return os.ErrDeadlineExceeded
	}
	return nil
}

// waitToWrite waits for room, for the end of another Write, or for a reset.
func (c *conn) waitToWrite() {
	c.host.net.wait(&c.out.changed, nil, earliest(c.writeBy, c.in.brokenDue()))
}

// CloseWrite closes the writing side. The peer reads EOF after the written data.
func (c *conn) CloseWrite() error {
	c.host.net.mu.Lock()
	defer c.host.net.mu.Unlock()
	if c.gone {
		return c.opError("close", net.ErrClosed)
	}
	c.finish()
	return nil
}

// Close closes the connection. The peer reads EOF after the written data, or gets a reset if data is unread
// here.
func (c *conn) Close() error {
	c.host.net.mu.Lock()
	defer c.host.net.mu.Unlock()
	if c.gone {
		return c.opError("close", net.ErrClosed)
	}
	if c.in.unread() {
		c.refuse()
	} else {
		c.finish()
	}
	c.vanish()
	return nil
}

func (c *conn) finish() {
	if !c.ended {
		c.ended = true
		c.out.end()
	}
}

// abort ends a connection with a reset.
func (c *conn) abort() {
	c.refuse()
	c.vanish()
}

// refuse sends the peer a reset, which arrives after everything that has left the send buffer.
func (c *conn) refuse() {
	if !c.out.broken.arrival.IsZero() {
		return
	}
	c.out.dropUnsent()
	c.out.broken.arrival = time.Now().Add(c.host.net.delay(c.out.way))
	if c.out.broken.arrival.Before(c.out.last) {
		c.out.broken.arrival = c.out.last
	}
	c.out.changed.Notify() // the peer that reads
	c.in.changed.Notify()  // the peer that writes
}

// vanish removes this end without notifying the peer.
func (c *conn) vanish() {
	c.gone = true
	c.in.drop()
	c.out.changed.Notify()
	c.host.conns = slices.DeleteFunc(c.host.conns, func(other *conn) bool { return other == c })
	if c.peer.gone {
		n := c.host.net
		n.pipes = slices.DeleteFunc(n.pipes, func(p *pipe) bool { return p == c.in || p == c.out })
	}
}

func (c *conn) SetDeadline(t time.Time) error      { return c.setDeadline(&c.readBy, &c.writeBy, t) }
func (c *conn) SetReadDeadline(t time.Time) error  { return c.setDeadline(&c.readBy, nil, t) }
func (c *conn) SetWriteDeadline(t time.Time) error { return c.setDeadline(nil, &c.writeBy, t) }

func (c *conn) setDeadline(read, write *time.Time, t time.Time) error {
	c.host.net.mu.Lock()
	defer c.host.net.mu.Unlock()
	if c.gone {
		return c.opError("set", net.ErrClosed)
	}
	if read != nil {
		*read = t
		c.in.changed.Notify()
	}
	if write != nil {
		*write = t
		c.out.changed.Notify()
	}
	return nil
}

func (c *conn) opError(op string, err error) error {
	return &net.OpError{Op: op, Net: "tcp", Source: c.local, Addr: c.remote, Err: err}
}
