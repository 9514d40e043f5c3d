package eventloop

import "iter"

// Task is a coroutine that serves one socket after data has arrived. Except for Detach, its methods may only be
// called from the coroutine, and not while runtime.LockOSThread is in effect. A nil *Task behaves like a detached
// task.
type Task struct {
	loop *loop // runs the task until it is detached

	next  func() (operation, bool)
	stop  func()
	yield func(operation) bool

	client *Socket // the socket that is served

	// The arguments and the result of the current operation.
	socket  *Socket
	message []byte
	tail    []byte // follows message
	onSent  func()
	result  Result
}

// operation is what a task asks of its loop.
type operation int

const (
	opWrite operation = iota
	opRoundTrip
	opServeAgain
	opEnd
)

// Result tells how far a loop got with a request. If neither Received nor Refused is set, the caller must do the rest
// outside the loop.
type Result struct {
	// Sent is the number of bytes that were written.
	Sent int
	// Received means that the socket's receive function has returned true.
	Received bool
	// Refused means that nothing was written, because data had arrived or the connection had failed.
	Refused bool
}

func newTask(l *loop) *Task {
	t := &Task{loop: l}
	t.next, t.stop = iter.Pull(t.run)
	return t
}

func (t *Task) run(yield func(operation) bool) {
	t.yield = yield
	for {
		op := opEnd
		if t.client.serve(t) {
			op = opServeAgain
		}
		if !yield(op) {
			return
		}
	}
}

// Detach starts a new goroutine that takes over the task's loop. After that, the task may block. Any goroutine may
// call Detach. It has no effect unless the task is running in a loop.
func (t *Task) Detach() {
	if t != nil && t.loop.current.CompareAndSwap(t, nil) {
		go t.loop.run()
	}
}

// Loop returns the task's loop, or the zero ID if the task is detached.
func (t *Task) Loop() ID {
	if t == nil || t.loop.current.Load() != t {
		return ID{}
	}
	return ID{t.loop}
}

// Write writes p to the served socket at the end of the round. It never waits for the peer. n is less than len(p) if
// the task is detached, or if the socket is full or has failed.
func (t *Task) Write(p []byte) (n int) { return t.WriteBoth(p, nil) }

// WriteBoth is like Write for p followed by tail. p must not be empty if tail isn't.
func (t *Task) WriteBoth(p, tail []byte) (n int) {
	if t.Loop().loop == nil {
		return 0
	}
	t.tail = tail
	return t.do(opWrite, t.client, p).Sent
}

// RoundTrip writes request to s at the end of the round, unless something has arrived on s by then. If all of it was
// written, the loop calls onSent, and waits until s has received data. s stays in the task's loop until
// it leaves or another loop needs it. Moving it takes two system calls.
func (t *Task) RoundTrip(s *Socket, request []byte, onSent func()) Result {
	if l := t.Loop().loop; l == nil || !s.join(l) {
		return Result{}
	}
	s.task, t.onSent = t, onSent
	return t.do(opRoundTrip, s, request)
}

func (t *Task) do(op operation, s *Socket, message []byte) Result {
	t.socket, t.message, t.result = s, message, Result{}
	t.yield(op)
	t.message, t.tail, t.onSent = nil, nil, nil
	return t.result
}

// resumeDetached runs a suspended task to its end, outside any loop.
func (t *Task) resumeDetached() {
	op, _ := t.next()
	t.finishDetached(op)
}

// finishDetached is like resumeDetached for a task that has asked for op.
func (t *Task) finishDetached(op operation) {
	for op == opWrite || op == opRoundTrip { // the task was detached just before it asked
		op, _ = t.next()
	}
	t.stop()
	if op == opServeAgain {
		t.client.serve(nil)
	}
}
