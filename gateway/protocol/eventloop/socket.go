package eventloop

import (
	"sync"
	"syscall"

	"grapevine/internal/base/socket"
)

// Socket is a connection for which a loop can wait. It has one owner at a time. Other goroutines may only call
// Interrupt.
type Socket struct {
	raw     syscall.RawConn
	tcp     *socket.TCP // nil if raw belongs to another type of connection
	receive func(fd uintptr) (done bool)

	// When data arrives, the loop resumes task. If task is nil, the loop starts a new task that calls serve.
	task  *Task
	serve func(*Task) bool

	loop     *loop // nil if the socket is in no loop
	fd, slot int32

	// mu guards the fields below. The goroutine that sets the field waiting to false becomes the socket's owner.
	mu          sync.Mutex
	waiting     bool
	signaled    bool // data may have arrived since the last read
	interrupted bool // Interrupt was called, and has not ended a wait yet
}

// Init sets the connection. A loop calls receive when data may have arrived. receive reads once without blocking, and
// returns false if there was nothing to read. If it leaves data in the socket, the loop may not report that data again.
func (s *Socket) Init(raw syscall.RawConn, receive func(fd uintptr) (done bool)) {
	s.raw, s.tcp, s.receive = raw, socket.TCPOf(raw), receive
}

// Interrupt makes the loop stop waiting for the socket. If the loop is not waiting, its next wait ends at once.
// Call Interrupt after closing the connection or after a deadline has expired, because the loop notices neither. An
// unnecessary call is harmless: the owner continues to wait outside the loop.
func (s *Socket) Interrupt() {
	s.mu.Lock()
	waited := s.waiting
	s.waiting, s.interrupted = false, !waited
	s.mu.Unlock()
	if waited {
		s.abort()
	}
}

// Leave removes the socket from its loop, if it has one. It may be called after the connection was closed.
func (s *Socket) Leave() {
	if s.loop != nil {
		s.loop.poller.remove(s)
		s.loop = nil
	}
}

// Loop returns the loop that the socket is in.
func (s *Socket) Loop() ID { return ID{s.loop} }

// join moves the socket to l. It returns false if the connection is closed, or if the kernel has no resources left.
func (s *Socket) join(l *loop) bool {
	if s.loop == l {
		return true
	}
	s.Leave()
	if s.tcp != nil {
		s.tcp.Unregister() // otherwise, the kernel reports each event twice
	}
	if l.poller.add(s) {
		s.loop = l
	}
	return s.loop != nil
}

// await gives up the socket until data arrives. If data may have arrived already, it returns true, and the caller
// remains the owner.
func (s *Socket) await() (readable bool) {
	s.mu.Lock()
	interrupted, signaled := s.interrupted, s.signaled
	s.waiting, s.interrupted, s.signaled = !interrupted && !signaled, false, signaled && interrupted
	s.mu.Unlock()
	if interrupted {
		s.abort()
		return false
	}
	return signaled
}

// signal records that p has reported an event for the socket. If it returns true, the caller now owns the socket
// and must read from it. ended means that the peer has closed the connection. One event can report both data and
// the close, so the socket is then read twice.
func (s *Socket) signal(p *poller, ended bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	waited := s.waiting
	if waited && &s.loop.poller != p { // the socket has moved since the event
		return false
	}
	s.waiting, s.signaled = false, !waited || ended
	return waited
}

// abort lets the owner continue outside the loop, without data.
func (s *Socket) abort() {
	if s.task != nil {
		go s.task.resumeDetached()
		return
	}
	go s.serve(nil)
}
