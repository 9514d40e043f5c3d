//go:build !portable

package socket

import (
	"encoding/binary"
	"net"
	"os"
	"sync/atomic"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// connOptions are the options that package net sets for each connection. Connections inherit them from their listener.
var connOptions = []struct{ level, name, value int }{
	{unix.IPPROTO_TCP, unix.TCP_NODELAY, 1},
	{unix.SOL_SOCKET, unix.SO_KEEPALIVE, 1},
	{unix.IPPROTO_TCP, unix.TCP_KEEPIDLE, 15},
	{unix.IPPROTO_TCP, unix.TCP_KEEPINTVL, 15},
	{unix.IPPROTO_TCP, unix.TCP_KEEPCNT, 9},
}

func setConnOptions(fd int) error {
	for _, o := range connOptions {
		if errno := setOption(fd, o.level, o.name, o.value); errno != 0 {
			return os.NewSyscallError("setsockopt", errno)
		}
	}
	return nil
}

// setOption is like unix.SetsockoptInt, but doesn't notify the scheduler.
func setOption(fd, level, name, value int) syscall.Errno {
	word := int32(value)
	_, _, errno := syscall.RawSyscall6(unix.SYS_SETSOCKOPT, uintptr(fd), uintptr(level), uintptr(name), uintptr(unsafe.Pointer(&word)), 4, 0)
	return errno
}

// listener accepts connections as *TCP, with one system call each.
type listener struct {
	file     *os.File // package net can't wait for a connection without accepting it
	addr     net.Addr
	raw      syscall.RawConn
	closed   atomic.Bool
	deferral deferral

	ready func(fd uintptr) bool // method value of acceptNow, created once
	// inherits is set once the connections are gone that arrived before the listener had its options.
	inherits bool
	peer     unix.RawSockaddrInet6
	fd       uintptr
	errno    syscall.Errno
}

// newListener takes over the file of a listening TCP socket.
func newListener(file *os.File, addr net.Addr) (_ net.Listener, err error) {
	second := &listener{file: file, addr: addr}
	second.ready = second.acceptNow
	second.raw, _ = file.SyscallConn() // fails only for a nil file
	second.deferral.raw = second.raw
	_ = second.raw.Control(func(fd uintptr) { err = setConnOptions(int(fd)) }) // fails only for a closed file
	if err != nil {
		file.Close()
		return nil, err
	}
	return second, nil
}

func (l *listener) Addr() net.Addr                        { return l.addr }
func (l *listener) SyscallConn() (syscall.RawConn, error) { return l.raw, nil }

func (l *listener) Close() error {
	if l.closed.Swap(true) {
		return net.ErrClosed
	}
	l.deferral.end() // the socket may have other listeners
	return l.file.Close()
}

func (l *listener) Accept() (net.Conn, error) {
	err := l.raw.Read(l.ready)
	switch {
	case err != nil && l.closed.Load():
		err = net.ErrClosed
	case err == nil && l.errno != 0:
		err = os.NewSyscallError("accept4", l.errno)
	}
	if err != nil {
		return nil, &net.OpError{Op: "accept", Net: "tcp", Addr: l.Addr(), Err: err}
	}
	if !l.inherits {
		_ = setConnOptions(int(l.fd)) // package net ignores such errors too
	}
	l.deferral.count()
	c := &TCP{fd: l.fd}
	c.remote.Port = int(binary.BigEndian.Uint16((*[2]byte)(unsafe.Pointer(&l.peer.Port))[:]))
	if l.peer.Family == unix.AF_INET {
		c.remote.IP = append(c.ip[:0], (*unix.RawSockaddrInet4)(unsafe.Pointer(&l.peer)).Addr[:]...)
	} else {
		c.remote.IP, c.remote.Zone = append(c.ip[:0], l.peer.Addr[:]...), zoneName(l.peer.Scope_id)
	}
	return c, nil
}

func (l *listener) acceptNow(fd uintptr) (done bool) {
	for {
		size := uint32(unix.SizeofSockaddrInet6)
		l.fd, _, l.errno = syscall.RawSyscall6(unix.SYS_ACCEPT4, fd, uintptr(unsafe.Pointer(&l.peer)), uintptr(unsafe.Pointer(&size)),
			unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0, 0)
		switch l.errno {
		case syscall.EINTR, syscall.ECONNABORTED:
		case syscall.EAGAIN:
			l.inherits = true
			return false
		default:
			return true
		}
	}
}
