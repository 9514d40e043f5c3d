package socket

import (
	"io"
	"net"
	"syscall"
)

// Conn is a TCP or unix connection with cheaper reads and writes. One goroutine may read while another one writes.
type Conn struct {
	net.Conn
	// More delays the data of a Write, so that it is sent together with the next Write without More. Only the
	// goroutine that writes may change it.
	More bool
	// AckEarly makes the next Read acknowledge the received data at once if it has to wait for more. Linux would
	// otherwise delay the acknowledgement by 40 ms, and a client without TCP_NODELAY may send nothing until it
	// arrives. Read resets AckEarly.
	AckEarly bool
	// Divert, unless it is nil or More is set, gets the data of each Write first. It returns how many bytes it has written to
	// the socket. Only the goroutine that writes may change it.
	Divert func(p []byte) int

	raw syscall.RawConn
	in  transfer
	out transfer

	now   bool // reads don't wait; see BeginNow
	empty bool // if now is set: everything that had arrived has been read
	fd    uintptr
}

// transfer is the state of a read or write.
type transfer struct {
	ready func(fd uintptr) bool // method value, created once
	p     []byte
	n     int
	errno syscall.Errno
}

// Init sets the connection. It returns false if conn is neither a TCP nor a unix connection, but for example a
// TLS connection. Then c can't be used.
func (c *Conn) Init(conn net.Conn) bool {
	switch conn := conn.(type) {
	case *net.TCPConn:
		c.raw, _ = conn.SyscallConn()
	case *TCP:
		c.raw, _ = conn.SyscallConn()
	case *net.UnixConn:
		c.raw, _ = conn.SyscallConn()
	}
	c.Conn, c.in.ready, c.out.ready = conn, c.receive, c.send
	return c.raw != nil
}

// NetConn returns the original connection.
func (c *Conn) NetConn() net.Conn { return c.Conn }

// Innermost returns the connection below all wrappers that have the method NetConn, such as TLS.
func Innermost(conn net.Conn) net.Conn {
	for {
		wrapped, ok := conn.(interface{ NetConn() net.Conn })
		if !ok {
			return conn
		}
		conn = wrapped.NetConn()
	}
}

// Read reads what has arrived, or waits for more.
func (c *Conn) Read(p []byte) (int, error) {
	if len(p) == 0 {
		return 0, nil
	}
	if c.now {
		return c.readNow(p)
	}
	c.in.begin(p)
	n, err := c.in.end(c.raw.Read(c.in.ready))
	if n == 0 && err == nil {
		err = io.EOF
	}
	return n, err
}

// Write writes p.
func (c *Conn) Write(p []byte) (int, error) {
	c.out.begin(p)
	if c.Divert != nil && !c.More {
		c.out.n = c.Divert(p)
		if c.out.n == len(p) {
			return c.out.end(nil)
		}
	}
	return c.out.end(c.raw.Write(c.out.ready))
}

// EndWrites sends the data that More has delayed, and tells the peer that nothing follows. It has no effect if the
// connection has ended.
func (c *Conn) EndWrites() {
	_ = c.raw.Control(EndWrites)
}

// BeginNow makes Read return EAGAIN instead of waiting, until EndNow is called. Call both only in the function
// that RawConn.Read calls; fd is the descriptor that it gets. Whenever this function is called, new data may
// have arrived, so arrived must be true in its first call of BeginNow. If arrived is false and Read has already
// read everything, it makes no system call.
func (c *Conn) BeginNow(fd uintptr, arrived bool) {
	c.now, c.fd, c.empty = true, fd, c.empty && !arrived
}

// EndNow ends the effect of BeginNow.
func (c *Conn) EndNow() { c.now = false }

// ReadNow is one Read between BeginNow and EndNow.
func (c *Conn) ReadNow(fd uintptr, arrived bool, p []byte) (int, error) {
	c.empty, c.fd = c.empty && !arrived, fd
	return c.readNow(p)
}

// Socket gives access to the descriptor. It returns nil if Init has returned false.
func (c *Conn) Socket() syscall.RawConn { return c.raw }

func (c *Conn) readNow(p []byte) (int, error) {
	if c.empty {
		return 0, syscall.EAGAIN
	}
	n, errno := Receive(c.fd, p, 0)
	switch {
	case errno != 0:
		return 0, errno
	case n == 0:
		return 0, io.EOF
	}
	c.empty = n < len(p)
	return n, nil
}

func (t *transfer) begin(p []byte) { t.p, t.n, t.errno = p, 0, 0 }

func (t *transfer) end(err error) (int, error) {
	t.p = nil
	if err == nil && t.errno != 0 {
		err = t.errno
	}
	return t.n, err
}

func (c *Conn) receive(fd uintptr) (done bool) {
	n, errno := Receive(fd, c.in.p, 0)
	switch errno {
	case 0:
		c.in.n = n
	case syscall.EAGAIN:
		if c.AckEarly {
			c.AckEarly = false
			acknowledgeNow(fd)
		}
		return false
	default:
		c.in.errno = errno
	}
	return true
}

func (c *Conn) send(fd uintptr) (done bool) {
	var flags uintptr
	if c.More {
		flags = FlagMore
	}
	for c.out.n < len(c.out.p) {
		n, errno := Send(fd, c.out.p[c.out.n:], flags)
		switch errno {
		case 0:
			c.out.n += n
		case syscall.EAGAIN:
			return false
		default:
			c.out.errno = errno
			return true
		}
	}
	return true
}
