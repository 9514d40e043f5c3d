//go:build !portable

package asyncread

import (
	"os"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"

	"grapevine/gateway/protocol/epoll"
)

// watched is the epoll set of all feeds. Its goroutine runs while it has a socket. Unlike with epoll.Set, a socket may be
// closed at any time, so events carry an id instead of the descriptor.
var watched struct {
	mu     sync.Mutex
	file   *os.File
	raw    syscall.RawConn
	wakes  map[int32]func() // by id
	lastID int32
}

// watch is a socket in that set.
type watch struct {
	set, socket syscall.RawConn
	id          int32
}

// start adds a socket. It returns false if the kernel has no resources left. wake must not block.
func (w *watch) start(socket syscall.RawConn, wake func()) bool {
	w.socket = socket
	if !w.register(wake) {
		return false
	}
	if !w.control(unix.EPOLL_CTL_ADD, 0) {
		w.stop()
	}
	return w.set != nil
}

func (w *watch) register(wake func()) bool {
	watched.mu.Lock()
	defer watched.mu.Unlock()
	if len(watched.wakes) == 0 {
		file, raw, err := epoll.Open()
		if err != nil {
			return false
		}
		watched.file, watched.raw, watched.wakes = file, raw, map[int32]func(){}
		go raw.Read(report) // returns when the file is closed
	}
	for watched.wakes[watched.lastID] != nil {
		watched.lastID++
	}
	w.set, w.id = watched.raw, watched.lastID
	watched.wakes[w.id] = wake
	watched.lastID++
	return true
}

// arm asks for one call of wake when the connection ends. With data, arriving bytes cause that call too. It returns
// false if the socket is closed or not in the set.
func (w *watch) arm(data bool) bool {
	events := uint32(unix.EPOLLRDHUP) // errors are always reported
	if data {
		events |= unix.EPOLLIN
	}
	return w.set != nil && w.control(unix.EPOLL_CTL_MOD, events)
}

func (w *watch) control(op int, events uint32) (done bool) {
	_ = w.socket.Control(func(fd uintptr) { // fails only if the socket is closed
		_ = w.set.Control(func(set uintptr) { // the set stays open while it has this socket
			done = unix.EpollCtl(int(set), op, int(fd), &unix.EpollEvent{Events: events | unix.EPOLLONESHOT, Fd: w.id}) == nil
		})
	})
	return done
}

// stop removes the socket, if it is in the set.
func (w *watch) stop() {
	if w.set == nil {
		return
	}
	w.control(unix.EPOLL_CTL_DEL, 0) // closing the socket has the same effect
	w.set = nil
	watched.mu.Lock()
	delete(watched.wakes, w.id)
	file, last := watched.file, len(watched.wakes) == 0
	watched.mu.Unlock()
	if last {
		file.Close() // waits for report, which needs the lock
	}
}

// report wakes the feeds of all events. It returns false, so that it is called again for later events.
func report(set uintptr) (done bool) {
	var events [64]unix.EpollEvent
	for {
		n, err := unix.EpollWait(int(set), events[:], 0)
		for _, event := range events[:max(n, 0)] {
			watched.mu.Lock()
			wake := watched.wakes[event.Fd]
			watched.mu.Unlock()
			if wake != nil {
				wake()
			}
		}
		if n < len(events) && err != unix.EINTR {
			return false
		}
	}
}
