package http2

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/internal/base/socket"
)

const (
	// checkEvery is the time between two checks whether a connection is idle or silent.
	checkEvery = time.Second
	// maxUnacknowledged is how long the destination's host may acknowledge nothing. Without a limit, all requests would
	// use the connection to an unreachable host for 15 minutes. TCP_USER_TIMEOUT would also end the connection to a
	// healthy destination that pauses in reading.
	maxUnacknowledged = 20 * time.Second
	// minSilence is how long a connection must be silent before a client that gives up can retire it. It limits the
	// connections that impatient clients can cause.
	minSilence = time.Second
)

var (
	errNoPong         = fmt.Errorf("%w: %w", ErrLost, errors.New("no response to a PING"))
	errUnacknowledged = fmt.Errorf("%w: %w", ErrLost, errors.New("the destination's host acknowledges no data"))
)

// watchdog has the one timer of a connection to a destination. Times come from Upstream.now; 0 means none.
type watchdog struct {
	timer    *time.Timer
	timerDue int64
	clock    int64 // when the timer last fired
	checkDue int64

	used, heard     bool // since the last check, a call has begun; something has arrived
	usedAt, heardAt int64
	askedAt         int64 // when the first call began after which nothing has arrived
	pingSentAt      int64
	unacknowledged  int64 // since when every check has found that
}

func (c *clientConn) startWatchdog() {
	if c.dead {
		return
	}
	now := c.u.now()
	c.usedAt, c.heardAt, c.checkDue, c.timerDue = now, now, now+int64(checkEvery), now+int64(checkEvery)
	c.timer = time.AfterFunc(checkEvery, c.expire)
}

func (c *clientConn) stopWatchdog() {
	if c.timer != nil {
		c.timer.Stop()
	}
}

// wakeAt makes sure that expire runs at a time or earlier. It is free for times after the next check. c.mu is held.
func (c *clientConn) wakeAt(due int64) {
	if due < c.timerDue && !c.dead {
		c.timerDue = due
		c.timer.Reset(time.Duration(due - c.u.now()))
	}
}

// expire wakes the calls whose time limits have passed.
func (c *clientConn) expire() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.clock = c.u.now(); c.clock >= c.checkDue {
		c.checkDue = c.clock + int64(checkEvery)
		c.check(c.clock)
	}
	next := c.checkDue
	for _, k := range slices.Backward(c.calls) {
		switch {
		case k.due == 0:
		case k.due > c.clock:
			next = min(next, k.due)
		case k.owned:
			k.changed.Signal()
		default:
			c.abort(k, codeCancel, nil)
		}
	}
	c.timerDue = noTimeout
	c.wakeAt(next)
}

// check ends a connection that is idle, or whose destination has disappeared. c.mu is held.
func (c *clientConn) check(now int64) {
	if c.used || len(c.calls) > 0 {
		c.usedAt = now
	}
	if c.heard {
		c.heardAt, c.pingSentAt = now, 0
	}
	if c.heard || !c.awaitsAcknowledgement() {
		c.unacknowledged = 0
	} else if c.unacknowledged == 0 {
		c.unacknowledged = now
	}
	c.used, c.heard = false, false
	passed := func(since int64, d time.Duration) bool { return since > 0 && now-since >= int64(d) }
	if passed(c.unacknowledged, checkEvery) { // new requests find out by a dial whether the host is there
		c.retired = true
	}
	switch o := &c.u.o; {
	case passed(c.usedAt, o.IdleTimeout), (c.brief || c.retired) && len(c.calls) == 0:
		c.close(codeNone)
	case passed(c.unacknowledged, maxUnacknowledged):
		c.fail(codeNone, errUnacknowledged)
	case passed(c.pingSentAt, o.PingTimeout):
		c.fail(codeNone, errNoPong)
	case o.PingAfter > 0 && c.pingSentAt == 0 && passed(c.heardAt, o.PingAfter) && !c.dead:
		c.pingSentAt = now
		c.output()
		c.out = appendPing(c.out, 0, []byte("awaiting"))
		c.flush()
	}
}

// seemsLost reports whether the connection was silent while a call waited that is now given up with err. A balancer that
// has lost its far side still acknowledges data, so TCP doesn't notice. The destination may also just be slow, so the other
// calls must continue. c.mu is held.
func (c *clientConn) seemsLost(k *call, err error) bool {
	if c.u.o.PingAfter > 0 {
		return false
	}
	long := c.u.now() - int64(minSilence)
	if err == exchange.ErrTimeout && k.deadline > c.clock { // the gateway's own timeout, not the client's deadline
		return c.askedAt != 0 && c.askedAt <= max(k.progress, long) || !c.heard && c.heardAt <= long
	}
	return c.askedAt != 0 && c.askedAt <= long
}

// awaitsAcknowledgement reports whether TCP has sent data or a probe, and has received nothing since the last check.
func (c *clientConn) awaitsAcknowledgement() bool {
	stats := socket.StatsOfConn(c.conn)
	return stats.Awaits && stats.Silence >= checkEvery
}
