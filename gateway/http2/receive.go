package http2

import "slices"

// receive handles the frames in c.in. n is the number of new bytes. It returns false if the connection has ended.
func (c *conn) receive(n int) (open bool) {
	c.have += n
	in := c.in.b[:c.have]
	c.mu.Lock()
	c.followPressure()
	c.lend() // it may have been impossible when the bytes arrived
	rest, code := c.handleAll(in)
	if code != codeNone {
		c.fail(code)
	}
	c.noteIncomplete(rest)
	started := c.takeStarted()
	write := !c.writing && !c.dead && (len(c.out) > 0 || c.mustHangUp())
	c.writing = c.writing || write
	open, c.largeIn, c.mayHaveEnded = !c.dead, c.maxReceived > maxFrame, c.running == 0
	c.mu.Unlock()
	if c.have = copy(in, rest); c.have == 0 {
		c.releaseInput()
	}
	for i, s := range started {
		started[i] = nil
		c.s.workers.run(s)
	}
	if write {
		c.s.workers.run((*writer)(c))
	}
	return open
}

// takeStarted removes the new requests from c.started and returns them, except requests that the client has
// already canceled.
func (c *conn) takeStarted() []*stream {
	started := slices.DeleteFunc(c.started, func(s *stream) bool {
		canceled := s.gone
		if canceled {
			s.body.drop(c)
			s.release()
		}
		return canceled
	})
	c.started = started[:0]
	c.running += len(started)
	return started
}

// handleAll handles all complete frames in b, and returns the incomplete rest. If code is not codeNone, the
// connection must end.
func (c *conn) handleAll(b []byte) (rest []byte, code errorCode) {
	if c.leaving == left || c.hungUp || c.dead { // the connection is closing, so received frames are ignored
		return nil, codeNone
	}
	if !c.prefaced {
		n := min(len(b), len(prefaceText))
		if string(b[:n]) != prefaceText[:n] {
			return nil, codeProtocol
		}
		if n < len(prefaceText) {
			return b, codeNone
		}
		c.prefaced, b = true, b[n:]
	}
	return c.handleFrames(b, c.handle)
}

func (c *conn) handle(f frame) errorCode {
	switch f.kind {
	case frameData:
		return c.handleData(&f)
	case frameHeaders, frameContinuation:
		block, code := c.collect(&f, maxBlock)
		if block.id == 0 {
			return code
		}
		return c.handleBlock(block.id, block.flags, block.b)
	case frameWindowUpdate:
		return c.handleWindowUpdate(&f)
	case frameReset:
		return c.handleReset(&f)
	case frameSettings:
		return c.handleSettings(&f)
	case framePing:
		if !f.has(flagAck) {
			return c.answerPing(&f, c.s.clock.Load())
		}
		if string(f.payload) == leavePing && c.leaving == told {
			c.leaveNow()
		}
	}
	return c.countUseless() // priorities and frames of unknown types are ignored (RFC 9113 §5.3.2, §5.5)
}

func (c *conn) handleReset(f *frame) errorCode {
	if c.isIdle(f.id) {
		return codeProtocol
	}
	s := c.streams.find(f.id)
	if s == nil {
		c.discard(f.id, 0, true)
		return c.countUseless()
	}
	s.end()
	c.closed(s, false)
	return c.countCancel()
}

// isIdle reports whether the client has never opened this stream.
func (c *conn) isIdle(id uint32) bool { return id > c.lastID }

const (
	// cancelBurst and cancelRate limit how many running requests a client may cancel: cancelBurst at once, and
	// cancelRate per second.
	cancelBurst = 2000
	cancelRate  = 1000
)

// countCancel counts a canceled request, and returns codeCalm if the client has canceled too many. A canceled
// request costs the server almost as much as a complete request, but the client doesn't have to wait for a response
// before it sends the next request.
func (c *conn) countCancel() errorCode {
	const each = int64(1e9 / cancelRate)
	now := c.s.clock.Load()
	if c.cancels = max(c.cancels, now) + each; c.cancels > now+cancelBurst*each {
		return codeCalm
	}
	return codeNone
}

// A window update for the connection wakes all streams that wait for it. If more than manyBlocked streams wait,
// updates below smallUpdate bytes count as useless frames.
const (
	manyBlocked = 16
	smallUpdate = 1 << 10
)

func (c *conn) handleWindowUpdate(f *frame) errorCode {
	more := int(f.number())
	if f.id == 0 {
		if c.blocked > manyBlocked && more < smallUpdate && c.countUseless() != codeNone {
			return codeCalm
		}
		if c.sendWindow += more; c.sendWindow > maxWindow {
			return codeFlowControl
		}
		c.wakeSenders()
		return codeNone
	}
	s := c.streams.find(f.id)
	switch {
	case s == nil && c.isIdle(f.id):
		return codeProtocol
	case s == nil:
		return codeNone
	case more == 0:
		c.reset(s, codeProtocol)
	default:
		if s.sendWindow += more; s.sendWindow > maxWindow {
			c.reset(s, codeFlowControl)
		}
		s.canSend.Signal()
	}
	return codeNone
}

func (c *conn) handleSettings(f *frame) errorCode {
	if f.has(flagAck) {
		return codeNone
	}
	if !c.settled {
		c.set(&c.idleDue, c.s.idleTimeout())
	}
	return c.applySettings(f, c.changeWindows)
}

// changeWindows changes the send windows of open streams as much as a setting changes their initial size.
func (c *conn) changeWindows(to setting) (code errorCode) {
	if to.id != settingWindow {
		return codeNone
	}
	more := int(to.value) - c.streamWindow
	c.streams.each(func(s *stream) {
		if s.sendWindow += more; s.sendWindow > maxWindow {
			code = codeFlowControl
		}
		s.canSend.Signal()
	})
	return code
}
