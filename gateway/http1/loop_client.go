package http1

import (
	"sync/atomic"
	"syscall"

	"grapevine/gateway/protocol/eventloop"
)

// A connection can join an event loop. Its requests then run as tasks of the loop, with the same code as in a
// goroutine. As soon as one of them must block, it is detached, and the connection returns to a goroutine.

// loopState is the state of a connection that can join a loop.
type loopState struct {
	socket eventloop.Socket
	// task is the task that serves the current request, or nil.
	task atomic.Pointer[eventloop.Task]
	// joined is set while the connection is in a loop, or is about to join one.
	joined atomic.Bool
	// blocked is set if the current request had to block.
	blocked atomic.Bool
	// In a loop, streak is the number of requests since the connection joined. Outside a loop, it is the number of
	// consecutive requests that didn't block. The connection joins a loop when streak reaches joinAfter.
	streak, joinAfter int32

	sealed *sealedRead // nil before the first call of receiveSealed
}

// beforeBlocking must be called before a request waits outside the loop. Any goroutine may call it.
func (w *wire) beforeBlocking() {
	w.loop.blocked.Store(true)
	w.loop.task.Load().Detach()
}

// joinLoop is like await, but passes the connection to a loop if it can. If it returns leaveParked, the calling
// goroutine must not use the connection any more.
func (c *conn) joinLoop() nextStep {
	c.loop.streak = 0
	c.loop.joined.Store(true) // before other goroutines can end the wait of the idle connection
	if !c.becomeIdle() {
		return closeConn
	}
	if c.now != nil {
		if step := c.receiveSealed(true); step != keepWaiting {
			c.loop.joined.Store(false)
			return step
		}
	}
	if !c.in.exact.Load() { // only a waiting goroutine notices a short timeout
		c.loop.socket.Init(c.poll.socket, c.receiveInLoop)
		if c.s.loops.Serve(&c.loop.socket, c.serveInLoop) {
			return leaveParked
		}
	}
	c.loop.joined.Store(false)
	return keepWaiting
}

// interruptLoop passes the connection to a goroutine if a loop waits for it.
func (w *wire) interruptLoop() {
	if w.loop.joined.Load() {
		w.loop.socket.Interrupt()
	}
}

// receiveInLoop reads the beginning of a request. c.t stays nil if the connection must be closed. With TLS, the task
// reads instead, because crypto/tls may have to write during a read, and only a task can be detached.
func (c *conn) receiveInLoop(fd uintptr) (done bool) {
	return c.now != nil || c.receiveRequest(fd, true) != syscall.EAGAIN
}

// serveInLoop serves what receiveInLoop has read. If anything else must be done, it passes the connection to a new
// goroutine. See eventloop.Group.Serve.
func (c *conn) serveInLoop(task *eventloop.Task) (again bool) {
	step := closeConn
	defer func() {
		if c.loop.task.Store(nil); !again {
			c.loop.socket.Leave()
			c.loop.countLeave()
			c.loop.joined.Store(false)
			go c.s.serveConn(c, step)
		}
	}()
	defer c.s.recoverConn()
	switch {
	case task == nil:
		step = keepWaiting
	case c.now != nil:
		c.loop.task.Store(task)
		step = c.serveSealed()
	case c.t != nil:
		c.loop.task.Store(task)
		step = c.serveReceived()
	}
	return task != nil && step == keepWaiting && !c.in.exact.Load() && !c.s.loops.light.Load()
}
