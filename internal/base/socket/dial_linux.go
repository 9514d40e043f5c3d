//go:build !portable

package socket

import (
	"context"
	"encoding/binary"
	"net"
	"net/netip"
	"os"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Dial is like d.DialContext for TCP, with the same errors. For an IPv4 address, it needs less CPU time, and returns a
// *TCP. Of d, it then uses only Control.
func Dial(ctx context.Context, d *net.Dialer, address string) (net.Conn, error) {
	to, _ := netip.ParseAddrPort(address)
	if !to.Addr().Is4() || ctx.Err() != nil {
		return d.DialContext(ctx, "tcp", address)
	}
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return d.DialContext(ctx, "tcp", address)
	}
	c := &TCP{fd: uintptr(fd), remote: *net.TCPAddrFromAddrPort(to)}
	_ = setConnOptions(fd) // package net ignores such errors too
	if d.Control != nil {
		err = d.Control("tcp4", address, (*rawTCP)(c))
	}
	if err == nil {
		err = c.connect(ctx)
	}
	// Without a listener, the kernel may connect a socket to itself. Package net tries again then.
	if err == nil && localPort(c.fd) != c.remote.Port {
		return c, nil
	}
	c.Close()
	if err == nil || ctx.Err() != nil {
		return d.DialContext(ctx, "tcp", address)
	}
	return nil, &net.OpError{Op: "dial", Net: "tcp", Addr: &c.remote, Err: err}
}

// connect repeats connect(2), which reports the result of the first call.
func (c *TCP) connect(ctx context.Context) error {
	to := unix.RawSockaddrInet4{Family: unix.AF_INET, Addr: [4]byte(c.remote.IP)}
	binary.BigEndian.PutUint16((*[2]byte)(unsafe.Pointer(&to.Port))[:], uint16(c.remote.Port))
	var errno syscall.Errno
	try := func(fd uintptr) (done bool) {
		_, _, errno = syscall.RawSyscall(unix.SYS_CONNECT, fd, uintptr(unsafe.Pointer(&to)), unix.SizeofSockaddrInet4)
		return errno != unix.EINPROGRESS && errno != unix.EALREADY && errno != unix.EINTR
	}
	done := try(c.fd)
	if !done && !try(c.fd) { // a peer on the same host has usually answered by now
		stop := context.AfterFunc(ctx, func() { c.Close() })
		err := c.use(writing, try)
		if !stop() {
			return ctx.Err()
		}
		if err != nil {
			return err
		}
	}
	if errno != 0 && errno != unix.EISCONN {
		return os.NewSyscallError("connect", errno)
	}
	return nil
}

// localPort returns the port of an IPv4 socket. unix.Getsockname would make two system calls.
func localPort(fd uintptr) int {
	var own [unix.SizeofSockaddrInet4]byte
	size := uint32(len(own))
	_, _, _ = syscall.RawSyscall(unix.SYS_GETSOCKNAME, fd, uintptr(unsafe.Pointer(&own)), uintptr(unsafe.Pointer(&size))) // fd is open
	return int(binary.BigEndian.Uint16(own[2:]))
}
