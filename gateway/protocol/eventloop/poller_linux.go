//go:build !portable

package eventloop

import (
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"

	"grapevine/gateway/protocol/epoll"
	"grapevine/internal/base/socket"
)

const (
	// maxEvents is the maximum number of events that one poll returns.
	maxEvents = 1024
	// yieldAfter is the number of events after which a busy loop yields to the runtime's network poller. The runtime
	// polls when it has nothing else to run, and otherwise only every 10 ms. So a loop that never waited would delay
	// all sockets outside it.
	yieldAfter = 32
	// rareYields multiplies that number while another loop of the group waits. Its processor is probably polling then.
	rareYields = 16
	// wakeSlot identifies the events of poller.wake.
	wakeSlot = -1
)

// poller is an edge-triggered epoll set. Only its loop calls poll. The other methods are safe for concurrent use.
type poller struct {
	file *os.File
	raw  syscall.RawConn
	wake int // an eventfd in the set

	ready   func(fd uintptr) bool // method value of pollNow, created once
	events  [maxEvents]unix.EpollEvent
	found   [maxEvents]*Socket
	n       int // number of events of the last poll
	backlog int
	handled int // number of events since the loop has waited
	waiting bool
	waiters *atomic.Int32 // counts the pollers of the group for which waiting is set

	// mu guards the fields below.
	mu      sync.Mutex
	sockets []*Socket // by slot
	unused  []int32   // free slots
}

func (p *poller) open() (err error) {
	if p.file, p.raw, err = epoll.Open(); err != nil {
		return err
	}
	if p.wake, err = unix.Eventfd(1, unix.EFD_CLOEXEC); err != nil {
		p.file.Close()
		return err
	}
	if err = p.control(unix.EPOLL_CTL_ADD, p.wake, wakeSlot); err != nil {
		p.close()
	}
	p.ready = p.pollNow
	return err
}

func (p *poller) close() {
	p.file.Close() // waits for pollNow, which uses wake
	unix.Close(p.wake)
}

func (p *poller) control(op, fd int, slot int32) error {
	err := os.ErrClosed
	_ = p.raw.Control(func(set uintptr) {
		err = unix.EpollCtl(int(set), op, fd, &unix.EpollEvent{Events: unix.EPOLLIN | unix.EPOLLRDHUP | unix.EPOLLET, Fd: slot})
	})
	return err
}

func (p *poller) add(s *Socket) (added bool) {
	p.mu.Lock()
	if last := len(p.unused) - 1; last >= 0 {
		s.slot, p.unused = p.unused[last], p.unused[:last]
		p.sockets[s.slot] = s
	} else {
		s.slot, p.sockets = int32(len(p.sockets)), append(p.sockets, s)
	}
	p.mu.Unlock()
	_ = s.raw.Control(func(fd uintptr) { // fails only if the connection is closed
		s.fd, added = int32(fd), p.control(unix.EPOLL_CTL_ADD, int(fd), s.slot) == nil
	})
	if !added {
		p.remove(s)
	}
	return added
}

// remove removes a socket. The next socket in its slot may get a late event, which only causes a needless read.
func (p *poller) remove(s *Socket) {
	_ = s.raw.Control(func(fd uintptr) { _ = p.control(unix.EPOLL_CTL_DEL, int(fd), s.slot) }) // closing has the same effect
	p.mu.Lock()
	defer p.mu.Unlock()
	p.sockets[s.slot], p.unused = nil, append(p.unused, s.slot)
}

// poll calls readable for each socket that the caller must read. backlog is the number of sockets from earlier
// calls that are still unread. If backlog is 0, poll waits for an event. It returns false if the poller is closed.
func (p *poller) poll(backlog int, readable func(*Socket)) bool {
	p.backlog = backlog
	if p.raw.Read(p.ready) != nil {
		p.setWaiting(false)
		return false
	}
	p.mu.Lock()
	for i, event := range p.events[:p.n] {
		if event.Fd != wakeSlot {
			p.found[i] = p.sockets[event.Fd]
		}
	}
	p.mu.Unlock() // Serve holds a socket's lock while it adds the socket
	for i, s := range p.found[:p.n] {
		if s != nil && s.signal(p, p.events[i].Events != unix.EPOLLIN) {
			readable(s)
		}
	}
	clear(p.found[:p.n])
	return true
}

// pollNow polls without blocking. If it returns false, the runtime waits for the next event.
func (p *poller) pollNow(fd uintptr) (done bool) {
	p.setWaiting(false)
	if p.mustYield() {
		p.handled = 0
		if socket.SignalEvent(uintptr(p.wake)) { // this ends the wait at once
			return false
		}
	}
	// Without a timeout, the call neither blocks nor is interrupted.
	n, _, _ := syscall.RawSyscall6(unix.SYS_EPOLL_PWAIT, fd, uintptr(unsafe.Pointer(&p.events)), maxEvents, 0, 0, 0)
	if p.n = max(int(n), 0); p.n+p.backlog == 0 {
		p.handled = 0
		p.setWaiting(true)
		return false
	}
	p.handled += p.n
	return true
}

// mustYield reports whether the runtime's poller gets a turn. It then serves all ready sockets outside the loop. For
// fairness, the loop first handles more events the longer its own backlog is.
func (p *poller) mustYield() bool {
	due := yieldAfter + p.backlog/2
	return p.handled >= min(rareYields*due, maxEvents) || p.handled >= due && p.waiters.Load() == 0
}

func (p *poller) setWaiting(waiting bool) {
	switch {
	case waiting == p.waiting:
	case waiting:
		p.waiters.Add(1)
	default:
		p.waiters.Add(-1)
	}
	p.waiting = waiting
}
