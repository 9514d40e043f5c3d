// Package socket reads and writes sockets with fewer and cheaper system calls than package net.
//
// What only Linux has is in the files that end with _linux.go. Other systems get portable.go instead, and so does Linux
// with the build tag portable.
package socket

import (
	"errors"
	"fmt"
	"net"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// ErrNoCopy means that the kernel can't copy, because the process has no free descriptor or the file system doesn't
// support it. The caller must read and write the bytes itself.
var ErrNoCopy = errors.New("the kernel can't copy the data")

// Stats are the counters of a TCP connection.
type Stats struct {
	Acknowledged, Received uint64 // bytes
	// Awaits is set if data or a probe is not yet acknowledged. Silence is the time since the last acknowledgement.
	Awaits  bool
	Silence time.Duration
	// Unsent is set if the kernel has data that it could not send yet.
	Unsent bool
}

// StatsOfConn returns the counters of the TCP connection below conn. They are zero if there is none, or if it is closed. A
// simulated connection can provide its own with a method Stats.
func StatsOfConn(conn net.Conn) (stats Stats) {
	switch inner := Innermost(conn).(type) {
	case interface{ Stats() Stats }:
		return inner.Stats()
	case syscall.Conn:
		if raw, err := inner.SyscallConn(); err == nil {
			_ = raw.Control(func(fd uintptr) { stats = StatsOf(fd) }) // fails only if the connection is closed
		}
	}
	return stats
}

// IsQuiet reports whether a socket has nothing to read: no data, no error, and not the end of its connection.
func IsQuiet(fd uintptr) bool {
	var b [1]byte
	_, errno := Receive(fd, b[:], syscall.MSG_PEEK)
	return errno == syscall.EAGAIN
}

// pollReadHangUp is POLLRDHUP of Linux. macOS doesn't use this bit, and reports POLLHUP instead.
const pollReadHangUp = 0x2000

// HasHungUp reports whether the peer has closed its side or the whole connection, even if some of its data is unread.
func HasHungUp(fd uintptr) bool {
	fds := [1]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN | pollReadHangUp}}
	return Poll(fds[:]) == 0 && fds[0].Revents&(pollReadHangUp|unix.POLLHUP|unix.POLLERR) != 0
}

// HasEnded reports whether the peer has closed its side or the whole connection, and all of its data has been read.
func HasEnded(fd uintptr) bool {
	var b [1]byte
	n, errno := Receive(fd, b[:], syscall.MSG_PEEK)
	return n == 0 || errno != 0 && errno != syscall.EAGAIN
}

// Copy returns a second listener for the socket of l. Connections are queued until one of the two accepts them, and the socket
// stays open until both are closed. Only one goroutine may call Accept of the copy. Its TCP connections have the type *TCP,
// except in the portable version.
func Copy(l net.Listener) (net.Listener, error) {
	file, err := duplicate(l)
	if err != nil {
		return nil, err
	}
	if _, isTCP := l.Addr().(*net.TCPAddr); isTCP {
		return newListener(file, l.Addr())
	}
	return plainListener(file)
}

func plainListener(file *os.File) (net.Listener, error) {
	defer file.Close() // package net uses another copy
	return net.FileListener(file)
}

// duplicate is like the method File of a listener, whose result can set the shared socket to blocking mode.
func duplicate(l net.Listener) (file *os.File, err error) {
	socket, ok := l.(syscall.Conn)
	if !ok {
		return nil, fmt.Errorf("listener %s: not a socket", l.Addr())
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return nil, err
	}
	closedErr := raw.Control(func(fd uintptr) {
		var second int
		if second, err = unix.FcntlInt(fd, unix.F_DUPFD_CLOEXEC, 0); err == nil {
			file = os.NewFile(uintptr(second), "listener")
		}
	})
	return file, errors.Join(closedErr, os.NewSyscallError("fcntl", err))
}

// FileGate surrounds each system call of SendFile, but not its waits for the receiver.
type FileGate interface {
	Await()
	Leave()
}
