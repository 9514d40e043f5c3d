package http1

import (
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"syscall"

	"grapevine/gateway/http1/loop"
)

// A connection without TLS joins an event loop after several requests in a row that needed no goroutine of their own.
// Its requests then run as tasks of the loop, with the same code. As soon as one of them must block, it is detached,
// and the connection returns to a goroutine.

const (
	// joinAfter is the number of these requests. Joining and leaving cost about as much as the loop saves on them.
	joinAfter = 8
	// firstJoinAfter applies instead as long as no request of the connection had to block.
	firstJoinAfter = 2
	// neverJoin is a number that is never counted to.
	neverJoin = joinAfter + 1
	// loopsVariable is the environment variable that overrides Server.Cooperative.
	loopsVariable = "GRAPEVINE_HTTP1_LOOPS"
)

// loopState is the state of a connection that can join a loop.
type loopState struct {
	socket loop.Socket
	// task is the task that serves the current request, or nil.
	task atomic.Pointer[loop.Task]
	// simple counts the requests since one had to block, up to joinAfter.
	simple atomic.Int32
	// joined is set while the connection is in a loop, or is about to join one.
	joined atomic.Bool
}

// loops are the event loops of a server.
type loops struct {
	loop.Group
	configure sync.Once
	joinAfter int32 // see the constant
	err       error
}

// configureLoops decides when connections join a loop.
func (s *Server) configureLoops() error {
	l := &s.loops
	l.configure.Do(func() {
		l.OnPause = func() { s.logger().Debug("event loops paused", "reason", "a request blocked its loop") }
		switch value := os.Getenv(loopsVariable); {
		case value == "always":
		case value == "off", value == "" && !s.Cooperative:
			l.joinAfter = neverJoin
		case value == "":
			l.joinAfter = joinAfter
		default:
			l.err = fmt.Errorf(`environment variable %s is %q: set it to "off" or "always", or leave it empty`, loopsVariable, value)
		}
	})
	return l.err
}

// beforeBlocking must be called before a request waits outside the loop. Any goroutine may call it.
func (w *wire) beforeBlocking() {
	w.loop.simple.Store(-1) // the request itself is counted when it ends
	w.loop.task.Load().Detach()
}

// countRequest counts a request after which the connection stays open.
func (c *conn) countRequest() {
	if c.loop.simple.Load() < joinAfter {
		c.loop.simple.Add(1)
	}
}

func (c *conn) wantsLoop() bool {
	return c.canPark && c.raw != nil && c.loop.simple.Load() >= c.s.loops.joinAfter
}

// joinLoop is like await, but passes the connection to a loop if it can. If it returns leaveParked, the calling
// goroutine must not use the connection any more.
func (c *conn) joinLoop() nextStep {
	c.loop.simple.Store(0)
	c.loop.joined.Store(true) // before other goroutines can end the wait of the idle connection
	if !c.becomeIdle() {
		return closeConn
	}
	if !c.in.exact.Load() { // only a waiting goroutine notices a short timeout
		c.loop.socket.Init(c.raw, c.receiveInLoop)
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

// receiveInLoop reads the beginning of a request. c.t stays nil if the connection must be closed.
func (c *conn) receiveInLoop(fd uintptr) (done bool) {
	return c.receiveRequest(fd, true) != syscall.EAGAIN
}

// serveInLoop serves what receiveInLoop has read. If anything else must be done, it passes the connection to a new
// goroutine. See loop.Group.Serve.
func (c *conn) serveInLoop(task *loop.Task) (again bool) {
	step := closeConn
	defer func() {
		if c.loop.task.Store(nil); !again {
			c.loop.socket.Leave()
			c.loop.simple.Store(0)
			c.loop.joined.Store(false)
			go c.s.serveConn(c, step)
		}
	}()
	defer c.s.recoverConn()
	switch {
	case task == nil:
		step = keepWaiting
	case c.t != nil:
		c.loop.task.Store(task)
		step = c.serveReceived()
	}
	return task != nil && step == keepWaiting && !c.in.exact.Load()
}
