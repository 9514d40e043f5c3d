// Package clock provides the cluster's time, which nodes use for the times that they store or compare with stored ones.
// Timeouts and intervals use package time, or Elapsed. docs/design/cluster.md#time has the reasons.
package clock

import (
	"sync"
	"sync/atomic"
	"time"
)

// Clock shows the node's wall clock until it is set. It then advances with the monotonic clock, so a change of the wall
// clock does not affect it. The zero value and nil use the system's wall clock; nil supports only Now and Wall.
type Clock struct {
	wall func() time.Time
	set  atomic.Pointer[reading] // nil: it shows the wall clock

	mu     sync.Mutex // guards steady
	steady reading    // the first one since Now last jumped
}

// reading is the time that a Clock showed at a moment of the monotonic clock.
type reading struct{ shown, at time.Time }

func (r *reading) now() time.Time { return r.shown.Add(time.Since(r.at)) }

// New returns a Clock for a node's wall clock. If wall is nil, that is time.Now.
func New(wall func() time.Time) *Clock {
	c := &Clock{wall: wall}
	c.steady = reading{c.Now(), time.Now()}
	return c
}

// Wall returns the time of the node's own wall clock, without a monotonic reading.
func (c *Clock) Wall() time.Time {
	if c == nil || c.wall == nil {
		return time.Now().Round(0)
	}
	return c.wall().Round(0)
}

// Now returns the cluster's time, without a monotonic reading. It neither locks nor allocates.
func (c *Clock) Now() time.Time {
	if c != nil {
		if r := c.set.Load(); r != nil {
			return r.now()
		}
	}
	return c.Wall()
}

// Skew returns how far the node's wall clock is ahead of the cluster's time.
func (c *Clock) Skew() time.Duration {
	if r := c.set.Load(); r != nil {
		return c.Wall().Sub(r.now())
	}
	return 0
}

// Set makes the Clock continue from now.
func (c *Clock) Set(now time.Time) { c.set.Store(&reading{now.Round(0), time.Now()}) }

// Reset makes the Clock show the wall clock again.
func (c *Clock) Reset() { c.set.Store(nil) }

const (
	// leastJump is the smallest change of the time that Passed takes for a jump, and not for a correction.
	leastJump = time.Minute
	// credibleJump is how far a restart or a jump may have advanced the time without raising doubts.
	credibleJump = time.Hour
	// credibleAfter is how long the time must advance steadily before any date is believed.
	credibleAfter = 24 * time.Hour
)

// Passed reports whether t has passed so certainly that data which expired at t may be deleted. If t was long ago already
// when the node started or its time jumped, the date may be wrong, and Passed returns false for a day.
func (c *Clock) Passed(t time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.Now()
	if now.Sub(c.steady.now()).Abs() > leastJump {
		c.steady = reading{now, time.Now()}
	}
	return now.After(t) && (c.steady.shown.Sub(t) < credibleJump || time.Since(c.steady.at) > credibleAfter)
}
