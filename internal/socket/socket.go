// Package socket reads and writes sockets with fewer and cheaper system calls than package net.
package socket

import (
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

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

// IsQuiet reports whether a socket has nothing to read: no data, no error, and not the end of its connection.
func IsQuiet(fd uintptr) bool {
	var b [1]byte
	_, errno := Receive(fd, b[:], syscall.MSG_PEEK)
	return errno == syscall.EAGAIN
}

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
