package socket

import (
	"io"
	"net"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// TCP is a TCP connection that is registered with the runtime's poller only when a read or write must wait. A connection
// with one short request never waits, and a connection in an event loop is watched by that loop. Unlike with
// net.TCPConn, Close doesn't wait for calls in progress, and the calls of its syscall.RawConn don't exclude each other.
type TCP struct {
	// state is the number of calls that use fd, and the flags below. The last call after Close closes fd.
	state  atomic.Int64
	fd     uintptr                // not valid while the waiter is an adopted connection
	waiter atomic.Pointer[waiter] // nil while the runtime doesn't know the socket

	// mu is held to change waiter or deadlines. It is also held while the flag replacing is set.
	mu          sync.Mutex
	deadlines   [2]time.Time // by direction
	hasDeadline atomic.Bool

	own    atomic.Pointer[stream] // nil before the first Read or Write
	remote net.TCPAddr
	ip     [net.IPv6len]byte // memory of remote
}

// Flags of TCP.state.
const (
	closed    = 1 << 61
	replacing = 1 << 62 // Unregister is replacing fd
)

type direction int

const (
	reading direction = iota
	writing
)

// waiter is a socket's registration with the runtime. It owns the descriptor.
type waiter struct {
	file
	raw syscall.RawConn
}

// file is an *os.File or a *net.TCPConn.
type file interface {
	io.Closer
	syscall.Conn
	SetReadDeadline(time.Time) error
	SetWriteDeadline(time.Time) error
}

// Adopt returns a *TCP that replaces conn, if conn is a *net.TCPConn. Otherwise, and in the portable version, it returns
// conn.
func Adopt(conn net.Conn) net.Conn {
	tcp, ok := conn.(*net.TCPConn)
	if !ok || Portable {
		return conn
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return conn
	}
	c := new(TCP)
	if remote, ok := tcp.RemoteAddr().(*net.TCPAddr); ok {
		c.remote = *remote
	}
	c.waiter.Store(&waiter{tcp, raw})
	return c
}

// Adopted returns the connection that was passed to Adopt, or nil if Unregister has closed it.
func (c *TCP) Adopted() (conn *net.TCPConn) {
	if w := c.waiter.Load(); w != nil {
		conn, _ = w.file.(*net.TCPConn)
	}
	return conn
}

// acquire keeps fd open until release. It returns false after Close.
func (c *TCP) acquire() bool {
	for {
		switch state := c.state.Load(); {
		case state&closed != 0:
			return false
		case state&replacing != 0:
			c.awaitReplacement()
		case c.state.CompareAndSwap(state, state+1):
			return true
		}
	}
}

func (c *TCP) awaitReplacement() {
	c.mu.Lock()
	defer c.mu.Unlock()
}

func (c *TCP) release() {
	if c.state.Add(-1) != closed {
		return
	}
	if w := c.waiter.Load(); w != nil {
		_ = w.Close() // the descriptor is gone, even if this fails
		return
	}
	closeNow(c.fd) // SetLinger sets no time
}

// Acquire returns the descriptor, which stays open until Release. This is cheaper than RawConn.Control. It returns false
// if c is nil, closed, or registered with the runtime.
func (c *TCP) Acquire() (fd uintptr, ok bool) {
	if c == nil || !c.acquire() {
		return 0, false
	}
	if c.waiter.Load() != nil {
		c.release()
		return 0, false
	}
	return c.fd, true
}

// Release ends a successful Acquire.
func (c *TCP) Release() { c.release() }

// Close makes all current and later calls fail with net.ErrClosed.
func (c *TCP) Close() error {
	if !c.acquire() {
		return net.ErrClosed
	}
	defer c.release()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.state.Or(closed)&closed != 0 {
		return net.ErrClosed
	}
	if w := c.waiter.Load(); w != nil {
		w.setDeadline(reading, time.Unix(1, 0)) // ends the waits, which keep the descriptor open
		w.setDeadline(writing, time.Unix(1, 0))
	}
	return nil
}

// Register registers the socket with the runtime now. Otherwise, the first wait of RawConn.Read or RawConn.Write calls
// its function once more than necessary.
func (c *TCP) Register() {
	if c.waiter.Load() == nil && c.acquire() {
		defer c.release()
		c.register()
	}
}

// register returns nil after Close. If the kernel has no resources for the registration, the waiter's waits fail.
func (c *TCP) register() *waiter {
	c.mu.Lock()
	defer c.mu.Unlock()
	if w := c.waiter.Load(); w != nil || c.state.Load()&closed != 0 {
		return w
	}
	w := &waiter{file: os.NewFile(c.fd, "tcp")}
	w.raw, _ = w.SyscallConn() // fails only for a nil file
	for d, due := range c.deadlines {
		if !due.IsZero() {
			w.setDeadline(direction(d), due)
		}
	}
	c.waiter.Store(w)
	return w
}

// Unregister removes the socket from the runtime's poller until its next wait. This changes its descriptor, so the socket
// must not be in another epoll set. Unregister has no effect while another call is in progress, or if the process has
// no free descriptor.
func (c *TCP) Unregister() {
	c.mu.Lock()
	defer c.mu.Unlock()
	w := c.waiter.Load()
	if w == nil || !c.state.CompareAndSwap(0, replacing) {
		return
	}
	defer c.state.Store(0)
	second, err := 0, net.ErrClosed
	_ = w.raw.Control(func(fd uintptr) { second, err = unix.FcntlInt(fd, unix.F_DUPFD_CLOEXEC, 0) })
	if err == nil {
		_ = w.Close() // the runtime offers no other way to forget a descriptor
		c.fd = uintptr(second)
		c.waiter.Store(nil)
	}
}

func (c *TCP) use(d direction, f func(fd uintptr) (done bool)) (err error) {
	if !c.acquire() {
		return net.ErrClosed
	}
	defer c.release()
	w := c.waiter.Load()
	if w == nil {
		if c.hasDeadline.Load() && c.isLate(d) {
			return os.ErrDeadlineExceeded
		}
		if f(c.fd) {
			return nil
		}
		w = c.register()
		if w == nil {
			return net.ErrClosed
		}
	}
	if d == reading {
		err = w.raw.Read(f)
	} else {
		err = w.raw.Write(f)
	}
	if err != nil && c.state.Load()&closed != 0 {
		return net.ErrClosed
	}
	return err
}

// rawTCP implements syscall.RawConn.
type rawTCP TCP

func (r *rawTCP) Read(f func(fd uintptr) (done bool)) error  { return (*TCP)(r).use(reading, f) }
func (r *rawTCP) Write(f func(fd uintptr) (done bool)) error { return (*TCP)(r).use(writing, f) }

func (r *rawTCP) Control(f func(fd uintptr)) error {
	c := (*TCP)(r)
	if !c.acquire() {
		return net.ErrClosed
	}
	defer c.release()
	if w := c.waiter.Load(); w != nil {
		return w.raw.Control(f) // the code that has dialed an adopted connection can still close it
	}
	f(c.fd)
	return nil
}

// TCPOf returns the connection that raw belongs to, or nil if that is no TCP.
func TCPOf(raw syscall.RawConn) *TCP {
	r, _ := raw.(*rawTCP)
	return (*TCP)(r)
}

// SyscallConn implements syscall.Conn.
func (c *TCP) SyscallConn() (syscall.RawConn, error) { return (*rawTCP)(c), nil }

// Read implements net.Conn.
func (c *TCP) Read(p []byte) (int, error) {
	s := c.stream()
	s.reading.Lock()
	defer s.reading.Unlock()
	n, err := s.Read(p)
	return n, c.streamError("read", err)
}

// Write implements net.Conn.
func (c *TCP) Write(p []byte) (int, error) {
	s := c.stream()
	s.writing.Lock()
	defer s.writing.Unlock()
	n, err := s.Write(p)
	return n, c.streamError("write", err)
}

// stream is the state of TCP.Read and TCP.Write. Most connections never need it, because their users have a Conn.
type stream struct {
	Conn
	reading, writing sync.Mutex
}

func (c *TCP) stream() *stream {
	if c.own.Load() == nil {
		s := new(stream)
		s.Init(c)
		c.own.CompareAndSwap(nil, s)
	}
	return c.own.Load()
}

func (c *TCP) streamError(op string, err error) error {
	if _, isErrno := err.(syscall.Errno); isErrno { // never wrapped
		return c.opError(op, err)
	}
	return err
}

func (c *TCP) opError(op string, errno error) error {
	return &net.OpError{Op: op, Net: "tcp", Addr: &c.remote, Err: os.NewSyscallError(op, errno)}
}

// CloseWrite tells the peer that no more bytes follow.
func (c *TCP) CloseWrite() error {
	return c.control("shutdown", func(fd int) error { return unix.Shutdown(fd, unix.SHUT_WR) })
}

// SetLinger with 0 makes Close reset the connection. Other values restore the default, in which the kernel sends the
// remaining data after Close.
func (c *TCP) SetLinger(seconds int) error {
	var linger unix.Linger
	if seconds == 0 {
		linger.Onoff = 1
	}
	return c.control("setsockopt", func(fd int) error { return unix.SetsockoptLinger(fd, unix.SOL_SOCKET, unix.SO_LINGER, &linger) })
}

func (c *TCP) control(op string, f func(fd int) error) (err error) {
	if closedErr := (*rawTCP)(c).Control(func(fd uintptr) { err = f(int(fd)) }); closedErr != nil || err == nil {
		return closedErr
	}
	return c.opError(op, err)
}

// RemoteAddr implements net.Conn.
func (c *TCP) RemoteAddr() net.Addr { return &c.remote }

// LocalAddr implements net.Conn. The address is empty after Close.
func (c *TCP) LocalAddr() net.Addr {
	local := new(net.TCPAddr)
	_ = c.control("getsockname", func(fd int) error {
		address, err := unix.Getsockname(fd)
		switch a := address.(type) {
		case *unix.SockaddrInet4:
			local.IP, local.Port = a.Addr[:], a.Port
		case *unix.SockaddrInet6:
			local.IP, local.Port, local.Zone = a.Addr[:], a.Port, zoneName(a.ZoneId)
		}
		return err
	})
	return local
}

// SetDeadline implements net.Conn.
func (c *TCP) SetDeadline(t time.Time) error { return c.setDeadline(t, reading, writing) }

// SetReadDeadline implements net.Conn.
func (c *TCP) SetReadDeadline(t time.Time) error { return c.setDeadline(t, reading) }

// SetWriteDeadline implements net.Conn.
func (c *TCP) SetWriteDeadline(t time.Time) error { return c.setDeadline(t, writing) }

func (c *TCP) setDeadline(t time.Time, directions ...direction) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.state.Load()&closed != 0 {
		return net.ErrClosed
	}
	for _, d := range directions {
		c.deadlines[d] = t
		if w := c.waiter.Load(); w != nil {
			w.setDeadline(d, t)
		}
	}
	c.hasDeadline.Store(!c.deadlines[reading].IsZero() || !c.deadlines[writing].IsZero())
	return nil
}

func (c *TCP) isLate(d direction) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return !c.deadlines[d].IsZero() && time.Until(c.deadlines[d]) <= 0
}

func (w *waiter) setDeadline(d direction, t time.Time) {
	if d == reading {
		_ = w.SetReadDeadline(t) // fails only if the registration has failed, and then all waits fail
	} else {
		_ = w.SetWriteDeadline(t)
	}
}

// zoneName returns the zone of a link-local IPv6 address: the name of the interface with this index.
func zoneName(index uint32) string {
	if index == 0 {
		return ""
	}
	if found, err := net.InterfaceByIndex(int(index)); err == nil {
		return found.Name
	}
	return strconv.FormatUint(uint64(index), 10)
}
