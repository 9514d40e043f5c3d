package http2

import (
	"math"
	"time"
)

const noTimeout = math.MaxInt64

// timeouts contains the deadlines of a connection, in nanoseconds on the coarse clock, Server.clock. 0 means no
// deadline.
type timeouts struct {
	headDue   int64 // for the connection preface, or for the rest of an incomplete frame or header block
	writeDue  int64 // for the current write to finish
	idleDue   int64 // for the next request to arrive
	leaveDue  int64 // for the answer to the PING after the first GOAWAY
	lingerDue int64 // for the client to close the connection, see hangUp
	givesWay  bool  // lingerDue is short, because another connection needs the descriptor
}

// set stores a deadline of the connection or of a stream in *due. after is the time from now to the deadline. c.mu is
// held.
func (c *conn) set(due *int64, after time.Duration) {
	*due = c.s.clock.Load() + int64(after) + int64(sweepEvery) // the coarse clock may be one round of the sweeper behind
	if *due < c.due.Load() {
		c.due.Store(*due)
	}
}

// noteIncomplete starts the timeout for receiving the rest of a frame or header block. If nothing is incomplete, it
// stops the timeout. rest is the received part of an incomplete frame. c.mu is held.
func (c *conn) noteIncomplete(rest []byte) {
	switch {
	case len(rest) == 0 && c.block.id == 0 && c.settled:
		c.headDue = 0
	case c.settled && c.block.id == 0 && len(rest) > 3 && rest[3] == frameData:
		c.set(&c.headDue, c.s.limits().BodyTimeout) // the timeout starts again with each received part of the body
	case c.headDue == 0:
		c.set(&c.headDue, c.s.limits().HeadTimeout)
	}
}

// expire handles the timeouts that have expired. Only the sweeper calls it.
func (c *conn) expire(now int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	isDue := func(at int64) bool { return at > 0 && at <= now }
	if isDue(c.lingerDue) && c.isDelivering(now) {
		c.set(&c.lingerDue, lingerFor)
	}
	switch {
	case isDue(c.writeDue), isDue(c.lingerDue):
		c.die()
	case isDue(c.headDue):
		c.headDue = 0
		c.fail(codeNone)
		c.startWriter()
	case isDue(c.idleDue), isDue(c.leaveDue):
		c.idleDue = 0
		if c.leaving < finishing {
			c.leaveNow()
			c.startWriter()
		}
	}
	if c.dead {
		c.due.Store(noTimeout)
		return
	}
	next := c.expireLingering(now)
	note := func(at int64) {
		if at > 0 {
			next = min(next, at)
		}
	}
	for _, at := range []int64{c.headDue, c.writeDue, c.idleDue, c.leaveDue, c.lingerDue} {
		note(at)
	}
	c.streams.each(func(s *stream) {
		if isDue(s.body.due) {
			s.body.due = 0
			s.body.late = true
			s.body.canRead.Broadcast()
		}
		if isDue(s.sendDue) {
			s.sendDue = 0
			s.late = true
			s.canSend.Signal()
		}
		note(s.body.due)
		note(s.sendDue)
	})
	c.due.Store(next)
}
