//go:build !portable

package socket

import (
	"os"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Portable is true in the version without the features of Linux.
const Portable = false

// MaxPath is the maximum length of the path of a unix socket (unix(7)).
const MaxPath = 107

// FlagMore makes Send delay the data, so that it shares a packet with later data.
const FlagMore = syscall.MSG_MORE

// ErrNoNetwork is one of the errors of a new connection that accept(2) can return.
const ErrNoNetwork = syscall.ENONET

// Receive reads from a socket, and Send writes to one, without blocking. They return EAGAIN if there is no data
// or no space. flags are the flags of recv(2) and send(2).
//
// Since they return immediately, they don't notify the scheduler, which would cost as much as the call itself.
// They use the socket calls because read and write have additional overhead for files.
func Receive(fd uintptr, p []byte, flags uintptr) (int, syscall.Errno) {
	return call(syscall.SYS_RECVFROM, fd, p, flags)
}

// Send writes to a socket; see Receive.
func Send(fd uintptr, p []byte, flags uintptr) (int, syscall.Errno) {
	return call(syscall.SYS_SENDTO, fd, p, syscall.MSG_NOSIGNAL|flags)
}

// SendBoth is like Send for two slices, which must not be empty.
func SendBoth(fd uintptr, first, second []byte) (int, syscall.Errno) {
	parts := [2]unix.Iovec{{Base: &first[0]}, {Base: &second[0]}}
	parts[0].SetLen(len(first))
	parts[1].SetLen(len(second))
	message := unix.Msghdr{Iov: &parts[0], Iovlen: 2}
	for {
		n, _, errno := syscall.RawSyscall(unix.SYS_SENDMSG, fd, uintptr(unsafe.Pointer(&message)), syscall.MSG_DONTWAIT|syscall.MSG_NOSIGNAL)
		if errno != syscall.EINTR {
			return int(n), errno
		}
	}
}

// EndWrites is like [Conn.EndWrites] for a descriptor.
func EndWrites(fd uintptr) { _, _, _ = syscall.RawSyscall(unix.SYS_SHUTDOWN, fd, unix.SHUT_WR, 0) }

// Poll is like poll(2), but never waits.
func Poll(fds []unix.PollFd) syscall.Errno {
	for {
		var timeout unix.Timespec
		_, _, errno := syscall.RawSyscall6(unix.SYS_PPOLL, uintptr(unsafe.Pointer(unsafe.SliceData(fds))), uintptr(len(fds)),
			uintptr(unsafe.Pointer(&timeout)), 0, 0, 0)
		if errno != syscall.EINTR {
			return errno
		}
	}
}

func call(number, fd uintptr, p []byte, flags uintptr) (int, syscall.Errno) {
	for {
		n, _, errno := syscall.RawSyscall6(number, fd, uintptr(unsafe.Pointer(unsafe.SliceData(p))), uintptr(len(p)),
			syscall.MSG_DONTWAIT|flags, 0, 0)
		if errno != syscall.EINTR {
			return int(n), errno
		}
	}
}

// StatsOf returns the counters of a TCP socket. They are zero for other sockets.
func StatsOf(fd uintptr) Stats {
	info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
	if err != nil {
		return Stats{}
	}
	return Stats{
		Acknowledged: info.Bytes_acked, Received: info.Bytes_received,
		Awaits: info.Unacked > 0 || info.Probes > 0, Silence: time.Duration(info.Last_ack_recv) * time.Millisecond,
		Unsent: info.Notsent_bytes > 0,
	}
}

// LimitSilence makes the kernel end a TCP connection if sent data is not acknowledged within limit (RFC 5482).
func LimitSilence(fd uintptr, limit time.Duration) error {
	return unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(limit.Milliseconds()))
}

// OpenEvent returns a file that becomes readable again with each SignalEvent.
func OpenEvent() (*os.File, error) {
	fd, err := unix.Eventfd(0, unix.EFD_CLOEXEC|unix.EFD_NONBLOCK)
	if err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(fd), "eventfd"), nil
}

// SignalEvent reports whether it has signaled an eventfd. The counter has 64 bits, so it never needs a reset.
func SignalEvent(fd uintptr) bool {
	one := uint64(1)
	_, _, errno := syscall.RawSyscall(unix.SYS_WRITE, fd, uintptr(unsafe.Pointer(&one)), 8)
	return errno == 0
}

func acknowledgeNow(fd uintptr) {
	_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_QUICKACK, 1) // an error only makes the client slower
}

// closeNow closes a socket that doesn't linger. The descriptor is gone, even if that fails.
func closeNow(fd uintptr) { _, _, _ = syscall.RawSyscall(unix.SYS_CLOSE, fd, 0, 0) }
