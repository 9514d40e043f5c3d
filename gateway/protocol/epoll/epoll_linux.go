//go:build !portable

// Package epoll waits for data on many sockets with one goroutine.
package epoll

import (
	"errors"
	"os"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// Open returns a new epoll instance. The Read method of raw waits for its next event without blocking a thread.
func Open() (file *os.File, raw syscall.RawConn, err error) {
	fd, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return nil, nil, os.NewSyscallError("epoll_create1", err)
	}
	blockErr := unix.SetNonblock(fd, true)
	file = os.NewFile(uintptr(fd), "epoll")
	raw, rawErr := file.SyscallConn()
	waitErr := file.SetDeadline(time.Time{}) // fails if the runtime can't wait for the file
	if err := errors.Join(blockErr, rawErr, waitErr); err != nil {
		file.Close()
		return nil, nil, err
	}
	return file, raw, nil
}

// Set is a set of sockets, each with a value. It is safe for concurrent use.
type Set[T any] struct {
	fd    int
	file  *os.File // owns fd, and lets the runtime wait for it
	ready func(T)
	ended chan struct{}

	// mu guards values.
	mu     sync.Mutex
	values map[int32]T // by descriptor
}

// New returns an empty set. The set calls ready once for each added socket, when the socket has data or its
// connection has ended. In rare cases it calls ready although nothing has arrived, or just after Remove. ready must
// not block.
func New[T any](ready func(T)) (*Set[T], error) {
	file, raw, err := Open()
	if err != nil {
		return nil, err
	}
	s := &Set[T]{file: file, ready: ready, ended: make(chan struct{}), values: map[int32]T{}}
	_ = raw.Control(func(fd uintptr) { s.fd = int(fd) }) // fails only if the file is closed
	go s.run(raw)
	return s, nil
}

func (s *Set[T]) run(raw syscall.RawConn) {
	defer close(s.ended)
	_ = raw.Read(s.report) // returns when the file is closed
}

// Add adds a socket. The socket must be removed before it is closed or added again.
func (s *Set[T]) Add(socket syscall.RawConn, value T) (err error) {
	closedErr := socket.Control(func(fd uintptr) {
		s.mu.Lock()
		defer s.mu.Unlock()
		event := unix.EpollEvent{Events: unix.EPOLLIN | unix.EPOLLONESHOT, Fd: int32(fd)}
		if err = unix.EpollCtl(s.fd, unix.EPOLL_CTL_ADD, int(fd), &event); err == nil {
			s.values[int32(fd)] = value
		}
	})
	return errors.Join(closedErr, os.NewSyscallError("epoll_ctl", err))
}

// Remove removes a socket if it is in the set.
func (s *Set[T]) Remove(socket syscall.RawConn) {
	_ = socket.Control(func(fd uintptr) { // fails only if the socket is closed
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.values, int32(fd))
		_ = unix.EpollCtl(s.fd, unix.EPOLL_CTL_DEL, int(fd), nil) // fails only if the socket is not in the set
	})
}

// Close ends the set's goroutine. No other method may be called during or after it.
func (s *Set[T]) Close() {
	s.file.Close()
	<-s.ended
}

// report calls ready for all sockets that are ready. It returns false, so that it is called again for later events.
func (s *Set[T]) report(fd uintptr) (done bool) {
	var events [64]unix.EpollEvent
	for {
		n, err := unix.EpollWait(int(fd), events[:], 0)
		for _, event := range events[:max(n, 0)] {
			s.mu.Lock()
			value, ok := s.values[event.Fd]
			s.mu.Unlock()
			if ok {
				s.ready(value)
			}
		}
		if n < len(events) && err != unix.EINTR {
			return false
		}
	}
}
