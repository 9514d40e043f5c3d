package eventloop

import (
	"sync/atomic"

	"golang.org/x/sys/unix"

	"grapevine/internal/base/socket"
)

const (
	// roundSize is the maximum number of responses, and of new requests, that a round reads. The data of much larger
	// rounds doesn't stay in the processor's caches.
	roundSize = 16
	// maxFreeTasks limits the number of finished tasks that a loop keeps for reuse, with their stacks.
	maxFreeTasks = 512
)

// ID identifies a loop. The zero ID stands for no loop.
type ID struct{ loop *loop }

// Number returns the loop's position in its group. ok is false for the zero ID.
func (id ID) Number() (number int, ok bool) {
	if id.loop == nil {
		return 0, false
	}
	return id.loop.number, true
}

// loop is one event loop. One goroutine runs it at a time. Its state is in this struct and not on the stack, so that
// another goroutine can take over in the middle of a round.
type loop struct {
	group  *Group
	number int
	poller poller
	io     rawIO

	// These sockets may have data: a response for a waiting task, or a request for a new one.
	responses, clients queue[*Socket]

	runnable queue[*Task]
	requests []*Task
	polls    []unix.PollFd // one for each request
	writes   []*Task
	free     []*Task // the most recently used one is last

	// phase is odd while the loop resumes tasks. current is the task that is running. The goroutine that sets it to nil must
	// keep the loop running.
	phase        atomic.Uint64
	current      atomic.Pointer[Task]
	checkedPhase uint64 // guarded by the group's mu
}

// run runs the loop until its poller is closed, or until another goroutine has taken over.
func (l *loop) run() {
	for l.resumeAll() {
		switch {
		case len(l.requests)+len(l.writes) > 0:
			l.sendRequests()
			l.sendWrites()
		case l.poller.poll(l.responses.len()+l.clients.len(), l.enqueue):
			l.receive(&l.responses)
			l.receive(&l.clients)
		default:
			for _, t := range l.free {
				t.stop()
			}
			l.free = nil
			return
		}
	}
}

// enqueue adds a socket that must be read. Responses don't wait behind new requests. So few requests are in progress at
// a time, even if many clients wait, and they reuse the same memory and the same connections.
func (l *loop) enqueue(s *Socket) {
	if s.task != nil {
		l.responses.push(s)
	} else {
		l.clients.push(s)
	}
}

// receive reads the first sockets of a queue.
func (l *loop) receive(sockets *queue[*Socket]) {
	for range min(sockets.len(), roundSize) {
		s := sockets.pop()
		switch done, open := l.io.receive(s); {
		case !open:
			s.abort()
		case !done:
			l.await(s)
		case s.task != nil:
			s.task.result.Received = true
			l.runnable.push(s.task)
		default:
			l.runnable.push(l.takeTask(s))
		}
	}
}

func (l *loop) takeTask(client *Socket) (t *Task) {
	if last := len(l.free) - 1; last >= 0 {
		t, l.free = l.free[last], l.free[:last]
	} else {
		t = newTask(l)
	}
	t.client = client
	return t
}

func (l *loop) putTask(t *Task) {
	t.client, t.socket = nil, nil
	if len(l.free) == maxFreeTasks {
		t.stop()
		return
	}
	l.free = append(l.free, t)
}

func (l *loop) await(s *Socket) {
	if s.await() {
		l.enqueue(s)
	}
}

// resumeAll resumes the runnable tasks. It returns false if another goroutine has taken over the loop.
func (l *loop) resumeAll() bool {
	phase := (l.phase.Load() + 1) | 1
	l.phase.Store(phase)
	l.group.startChecks()
	for l.runnable.len() > 0 {
		if t := l.runnable.pop(); l.group.paused.Load() {
			go t.resumeDetached()
		} else if !l.resume(t) {
			return false
		}
	}
	l.phase.Store(phase + 1)
	return true
}

// resume runs a task until the task finishes or needs the loop to send a message. It returns false if the task was
// detached.
func (l *loop) resume(t *Task) bool {
	l.current.Store(t)
	op, _ := t.next()
	if !l.current.CompareAndSwap(t, nil) {
		t.finishDetached(op)
		return false
	}
	switch op {
	case opWrite:
		l.writes = append(l.writes, t)
	case opRoundTrip:
		l.requests = append(l.requests, t)
		l.polls = append(l.polls, unix.PollFd{Fd: t.socket.fd, Events: unix.POLLIN})
	case opServeAgain:
		l.await(t.client)
		l.putTask(t)
	case opEnd:
		l.putTask(t)
	}
	return true
}

// sendRequests checks the sockets of all requests with one system call, and writes to the sockets without data.
func (l *loop) sendRequests() {
	// If a connection was closed, its descriptor may belong to another one now. That is harmless, because
	// polling changes nothing, and rawIO doesn't use these descriptors.
	checked := len(l.polls) > 0 && socket.Poll(l.polls) == 0
	for i, t := range l.requests {
		if checked && l.polls[i].Revents == 0 {
			t.result.Sent = l.io.send(t.socket, t.message, t.tail)
		}
		if t.result.Sent < len(t.message) {
			t.result.Refused = t.result.Sent == 0
			l.runnable.push(t)
			continue
		}
		t.message = nil
		t.onSent()
		l.await(t.socket)
	}
	l.requests, l.polls = l.requests[:0], l.polls[:0]
}

func (l *loop) sendWrites() {
	for _, t := range l.writes {
		t.result.Sent = l.io.send(t.socket, t.message, t.tail)
		l.runnable.push(t)
	}
	l.writes = l.writes[:0]
}
