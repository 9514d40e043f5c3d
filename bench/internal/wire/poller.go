//go:build linux

package wire

import (
	"errors"
	"os"
	"runtime"
	"syscall"
	"time"
	"unsafe"
)

// sysEpollPwait2 is the system call number on every architecture that Go supports on Linux (5.11 or later). Its
// timeout is in nanoseconds, while the timeout of epoll_wait is in milliseconds.
const sysEpollPwait2 = 441

// maxBacklog is the length of the accept queue. The kernel limits it to net.core.somaxconn.
const maxBacklog = 4096

// poller reports which descriptors are ready. It is level-triggered.
type poller struct {
	fd     int
	limit  syscall.Timespec
	events [256]syscall.EpollEvent
	// timer, unless it is nil, is called before each wait of serve, and returns the timeout of that wait.
	timer func() time.Duration
}

func newPoller() (*poller, error) {
	fd, err := syscall.EpollCreate1(syscall.EPOLL_CLOEXEC)
	if err != nil {
		return nil, os.NewSyscallError("epoll_create1", err)
	}
	return &poller{fd: fd}, nil
}

func (p *poller) add(fd int) error {
	return p.control(syscall.EPOLL_CTL_ADD, fd, syscall.EPOLLIN)
}

// watch selects the events of a descriptor: readable, writable, both or neither.
func (p *poller) watch(fd int, read, write bool) error {
	var events uint32
	if read {
		events |= syscall.EPOLLIN
	}
	if write {
		events |= syscall.EPOLLOUT
	}
	return p.control(syscall.EPOLL_CTL_MOD, fd, events)
}

func (p *poller) control(op, fd int, events uint32) error {
	event := syscall.EpollEvent{Events: events, Fd: int32(fd)}
	return os.NewSyscallError("epoll_ctl", syscall.EpollCtl(p.fd, op, fd, &event))
}

// wait returns the ready descriptors, or none after the timeout. A negative timeout means no limit.
//
// It uses a raw system call. With a normal one, the Go scheduler would take the processor from the loop during each
// wait and return it afterwards, which costs more than the rest of a relay. The scheduler can still interrupt the
// call with a signal.
func (p *poller) wait(timeout time.Duration) ([]syscall.EpollEvent, error) {
	var limit *syscall.Timespec
	if timeout >= 0 {
		p.limit = syscall.NsecToTimespec(int64(timeout))
		limit = &p.limit
	}
	n, _, errno := syscall.RawSyscall6(sysEpollPwait2, uintptr(p.fd), uintptr(unsafe.Pointer(&p.events[0])),
		uintptr(len(p.events)), uintptr(unsafe.Pointer(limit)), 0, 0)
	switch errno {
	case 0:
		return p.events[:n], nil
	case syscall.EINTR:
		return nil, nil
	}
	return nil, os.NewSyscallError("epoll_pwait2", errno)
}

func (p *poller) close() { syscall.Close(p.fd) }

// serve listens on a port and runs an event loop on the current thread, until an error. It calls accepted for each new
// connection, and ready for the events of the descriptors that were added.
func (p *poller) serve(port int, accepted func(fd int), ready func(fd int, events uint32)) error {
	runtime.LockOSThread()
	listener, err := listen(port)
	if err != nil {
		return err
	}
	if err := p.add(listener); err != nil {
		return err
	}
	for {
		timeout := time.Duration(-1)
		if p.timer != nil {
			timeout = p.timer()
		}
		events, err := p.wait(timeout)
		if err != nil {
			return err
		}
		for _, event := range events {
			if int(event.Fd) != listener {
				ready(int(event.Fd), event.Events)
				continue
			}
			for fd, ok := accept(listener); ok; fd, ok = accept(listener) {
				accepted(fd)
			}
		}
	}
}

// listen opens a port on loopback. Several listeners may share it, and the kernel distributes the connections.
func listen(port int) (int, error) {
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM|syscall.SOCK_NONBLOCK|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		return 0, os.NewSyscallError("socket", err)
	}
	err = errors.Join(
		syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1),
		syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, soReusePort, 1),
		os.NewSyscallError("bind", syscall.Bind(fd, loopback(port))),
		os.NewSyscallError("listen", syscall.Listen(fd, maxBacklog)))
	if err != nil {
		syscall.Close(fd)
		return 0, err
	}
	return fd, nil
}

// soReusePort is SO_REUSEPORT, which package syscall lacks on some architectures.
const soReusePort = 15

func loopback(port int) *syscall.SockaddrInet4 {
	return &syscall.SockaddrInet4{Port: port, Addr: [4]byte{127, 0, 0, 1}}
}

// accept returns the next waiting connection, or false if there is none.
func accept(listener int) (int, bool) {
	fd, _, err := syscall.Accept4(listener, syscall.SOCK_NONBLOCK|syscall.SOCK_CLOEXEC)
	if err != nil {
		return 0, false
	}
	syscall.SetsockoptInt(fd, syscall.IPPROTO_TCP, syscall.TCP_NODELAY, 1)
	return fd, true
}

// dial blocks until the connection is established, which is immediate on loopback.
func dial(port int) (int, error) {
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		return 0, os.NewSyscallError("socket", err)
	}
	if err := syscall.Connect(fd, loopback(port)); err != nil {
		syscall.Close(fd)
		return 0, os.NewSyscallError("connect", err)
	}
	syscall.SetsockoptInt(fd, syscall.IPPROTO_TCP, syscall.TCP_NODELAY, 1)
	if err := syscall.SetNonblock(fd, true); err != nil {
		syscall.Close(fd)
		return 0, os.NewSyscallError("fcntl", err)
	}
	return fd, nil
}

// receive reads the available bytes. It returns 0 and no error if there are none yet, and an error if the
// connection is closed.
func receive(fd int, into []byte) (int, error) {
	if len(into) == 0 {
		return 0, nil
	}
	n, _, errno := syscall.RawSyscall(syscall.SYS_READ, uintptr(fd), uintptr(unsafe.Pointer(&into[0])), uintptr(len(into)))
	switch {
	case errno == syscall.EAGAIN || errno == syscall.EINTR:
		return 0, nil
	case errno != 0:
		return 0, errno
	case n == 0:
		return 0, errClosed
	}
	return int(n), nil
}

var errClosed = errors.New("closed by the other side")

// send writes as much as possible without blocking. It returns 0 and no error if the send buffer is full.
func send(fd int, what []byte) (int, error) {
	if len(what) == 0 {
		return 0, nil
	}
	n, _, errno := syscall.RawSyscall(syscall.SYS_WRITE, uintptr(fd), uintptr(unsafe.Pointer(&what[0])), uintptr(len(what)))
	switch {
	case errno == syscall.EAGAIN || errno == syscall.EINTR:
		return 0, nil
	case errno != 0:
		return 0, errno
	}
	return int(n), nil
}

// table maps descriptors to values. Descriptors are small numbers, so it is a slice.
type table[T any] []*T

func (t table[T]) at(fd int) *T {
	if fd >= len(t) {
		return nil
	}
	return t[fd]
}

func (t *table[T]) put(fd int, what *T) {
	for fd >= len(*t) {
		*t = append(*t, nil)
	}
	(*t)[fd] = what
}
