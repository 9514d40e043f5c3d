package upstream

import (
	"context"
	"time"

	"grapevine/gateway/exchange"
)

// A maintenance with hold lets requests wait for its end. See docs/design/backends.md#maintenance-mode.

// interrupted is set, in place of a response, if a maintenance has begun before the request could be sent.
var interrupted exchange.Slot[bool]

// forwardUninterrupted returns false if a maintenance has begun meanwhile. The request then has no response, and no place
// within the cluster's limits.
func (c *Cluster) forwardUninterrupted(x *exchange.Exchange, w *Policy) bool {
	x.Hold(c)
	c.forwardWithinLimits(x, w)
	if x.Response.Status != 0 || !interrupted.Get(x) {
		return true
	}
	interrupted.Set(x, false)
	x.FinishHooks(c.HoldsPlace)
	queued.Set(x, nil)
	x.Reason, x.Cause = "", nil
	return false
}

// forwardAfterMaintenance sends a request when the maintenance has ended, or responds if it can't wait that long.
func (c *Cluster) forwardAfterMaintenance(x *exchange.Exchange, w *Policy) {
	began := time.Now()
	own := *w
	own.released = true
	for {
		limit, admitted := c.awaitRelease(x, &own, began)
		now := c.state.monitor.newest(c)
		if !admitted || !c.mayMoveTo(now, w) { // the destinations from before the maintenance may be drained or gone
			own.turn.end()
			c.turnAway(x)
			return
		}
		own.hold = max(w.hold, time.Until(limit))
		done := !c.isUnderMaintenance(x, w) && now.forwardUninterrupted(x, &own)
		own.turn.end()
		if x.Reached {
			c.state.expected.Store(nil)
		}
		if done {
			return
		}
	}
}

// expectUntil lets new requests wait for a destination as long as one that the maintenance has held. A window can end
// before the restarted service is back.
func (s *clusterState) expectUntil(limit time.Time) {
	for {
		old := s.expected.Load()
		if (old != nil && !old.Before(limit)) || s.expected.CompareAndSwap(old, &limit) {
			return
		}
	}
}

// whileExpected returns the policy for a request that has reached no destination.
func (c *Cluster) whileExpected(w *Policy) *Policy {
	limit := c.state.expected.Load()
	if limit == nil || w.includesWait || w.released || time.Until(*limit) <= w.hold {
		return w
	}
	longer := *w
	longer.hold = time.Until(*limit)
	return &longer
}

// awaitRelease waits for the end of the maintenance, and then for the request's turn, which it stores in w.
func (c *Cluster) awaitRelease(x *exchange.Exchange, w *Policy, began time.Time) (limit time.Time, admitted bool) {
	if w.includesWait || c.registry.stopping.Err() != nil || !c.state.held.Enter(maxHeld) {
		return limit, false
	}
	defer c.state.held.Leave()
	if !c.beginWait(x) {
		return limit, false
	}
	defer c.endWait(x, w)
	defer func(start time.Time) { x.Queued += time.Since(start) }(time.Now())

	exchange.WillBlock(x.Context())
	ctx, cancel := context.WithCancel(x.Context())
	defer cancel()
	defer context.AfterFunc(c.registry.stopping, cancel)()
	if left, ok := x.TimeLeft(); ok {
		defer time.AfterFunc(left, cancel).Stop()
	}

	limit, admitted = c.registry.Maintenance.Await(ctx, x, c.ID, began)
	if !admitted {
		return limit, false
	}
	c.state.expectUntil(limit)
	c.registry.o.AwaitTable() // the table that has ended the maintenance may also have new destinations
	w.turn = c.newestFor(w).awaitReleaseTurn(ctx, limit)
	return limit, x.Context().Err() == nil
}

func (c *Cluster) turnAway(x *exchange.Exchange) {
	switch {
	case x.Context().Err() != nil:
		failAttempt(x, &exchange.AttemptError{Phase: x.Ended(), Err: x.Context().Err()})
	case x.PastDeadline():
		failDeadline(x)
	default:
		c.registry.Maintenance.TurnAway(x, c.ID)
	}
}
