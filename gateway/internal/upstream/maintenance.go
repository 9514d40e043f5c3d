package upstream

import (
	"cmp"
	"context"
	"math/rand/v2"
	"net/netip"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/internal/base/sleep"
)

// A maintenance with hold lets requests wait for its end. See docs/design/backends.md#maintenance-mode.

// interrupted is set, in place of a response, if a maintenance has begun before the request could be sent, or
// the request is postponed.
var interrupted exchange.Slot[bool]

// forwardUninterrupted returns false if the request was interrupted. It then has no response, and no place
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
	c.state.unfinished.Add(1)
	defer c.state.unfinished.Add(-1)
	own := *w
	own.turn = &turn{arrived: time.Now(), timeout: w.bounds.Timeout, kind: hashOf(&x.Request)}
	for done := false; !done; {
		done = c.forwardInTurn(x, &own)
	}
}

// forwardInTurn returns false if the request must wait again.
func (c *Cluster) forwardInTurn(x *exchange.Exchange, w *Policy) bool {
	before := x.Upstream
	defer func() { w.turn.leave(x, x.Upstream-before) }()
	admitted := c.awaitRelease(x, w)
	now := c.state.monitor.newest(c)
	now.adaptPrefix(x, w)
	if !admitted || !c.mayMoveTo(now, w) { // the destinations from before the maintenance may be drained or gone
		c.turnAway(x)
		return true
	}
	return !c.isUnderMaintenance(x, w) && now.forwardUninterrupted(x, w)
}

// ExpectRelease prepares a cluster for the end of its maintenance. So the breaker also gets its
// trial on a node that has held no request.
func (r *Registry) ExpectRelease(cluster string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if s := r.states[cluster]; s != nil {
		s.expectRelease(r.Maintenance, cluster)
		s.noticeMaintenance(r.Maintenance, cluster)
	}
}

func (s *clusterState) noticeMaintenance(m Maintenance, cluster string) {
	if m != nil && m.Refuses(cluster, netip.Addr{}) {
		s.maintained.Store(true)
	}
}

// noticeEndOfMaintenance grants the trials after a window without a hold. Requests call it, because a window
// can expire without a new table.
func (c *Cluster) noticeEndOfMaintenance() {
	if r := c.state.release.Load(); r != nil && r.began.Load() == nil {
		return // beginRelease grants them
	}
	if !c.registry.Maintenance.Refuses(c.ID, netip.Addr{}) && c.state.maintained.Swap(false) {
		c.grantTrials()
	}
}

// grantTrials ends the break and the ejections, because the work during a maintenance may have repaired the service.
func (c *Cluster) grantTrials() {
	if c.breaker != nil {
		c.breaker.EndBreak()
	}
	for _, m := range c.members() {
		m.Restarted()
	}
}

// expectRelease returns the release of the current window, or else of the last one. It may be nil.
func (s *clusterState) expectRelease(m Maintenance, cluster string) *release {
	for {
		r := s.release.Load()
		pending := r != nil && r.began.Load() == nil
		most := m.MaxHeld(cluster)
		hold := m.Hold(cluster) // read last, so that a window that is just ending gets no second release
		if hold == 0 {
			return r
		}
		if pending {
			r.hold.Store(int64(hold))
			r.maxHeld.Store(int64(most))
			return r
		}
		s.release.CompareAndSwap(r, newRelease())
	}
}

// beginRelease returns false while the window lasts.
func (c *Cluster) beginRelease(r *release) bool {
	if c.registry.Maintenance.Refuses(c.ID, netip.Addr{}) {
		return false
	}
	r.begin.Do(func() {
		c.state.maintained.Store(false)
		c.grantTrials()
		r.began.Store(new(time.Now()))
	})
	return true
}

// joinsRelease reports whether a new request must line up behind those that a maintenance has held.
func (c *Cluster) joinsRelease(x *exchange.Exchange, w *Policy) bool {
	r := c.state.release.Load()
	if r == nil || w.includesWait || !c.beginRelease(r) {
		return false
	}
	if r.isOver() {
		c.state.release.CompareAndSwap(r, nil)
		return false
	}
	held := c.state.held.Now()
	if held >= r.maxInRelease() || c.registry.stopping.Err() != nil {
		return false
	}
	onTrial := c.breaker != nil && c.breaker.Tripped() && c.breaker.Wait() == 0
	l := r.lineFor(x)
	hasLimit := c.Planned.Policy.MaxConcurrent > 0 || c.Planned.Policy.MaxConnections > 0 // released requests may fill it
	isBusy := held > 0 || l.strained.Load() || hasLimit
	return onTrial || (isBusy && !l.fullSpeed.Load())
}

// canAwaitTrial reports whether a request waits for a breaker's trial that begins after restOfBreak. A service may fail briefly
// after its maintenance, so a held request waits for as long as its hold lasts. t may be nil.
func (t *turn) canAwaitTrial(restOfBreak time.Duration) bool {
	if t == nil {
		return false
	}
	return restOfBreak == 0 || (t.wasHeld && restOfBreak < time.Until(t.limit))
}

// postpone makes a request that can't be sent yet line up again after a pause, so that it keeps no other waiting. It
// returns false if the window's hold is over, and the request has waited for atLeast since the window's end.
func (t *turn) postpone(x *exchange.Exchange, atLeast time.Duration) bool {
	if !time.Now().Before(t.limit) && time.Since(t.freed) >= atLeast {
		return false
	}
	t.pause = min(max(2*t.pause, holdPause), maxHoldPause)
	x.DropResponse()
	interrupted.Set(x, true)
	return true
}

// awaitRelease waits for the end of the maintenance, and then for the request's turn.
func (c *Cluster) awaitRelease(x *exchange.Exchange, w *Policy) (admitted bool) {
	t, m := w.turn, c.registry.Maintenance
	places := int64(2 * maxHeld)
	if r := c.state.expectRelease(m, c.ID); r != nil {
		places = r.maxInRelease()
	}
	if places > 2*maxHeld {
		exemptFromWaitLimit(x)
	}
	if c.isUnderMaintenance(x, w) {
		t.wasHeld = true
		places = cmp.Or(int64(m.MaxHeld(c.ID)), places)
	}
	switch {
	case w.includesWait || c.registry.stopping.Err() != nil:
		return false
	case !t.freed.IsZero(): // it has had a place
		c.state.held.Reenter()
	case !c.state.held.Enter(places):
		return t.mayPass()
	}
	defer c.state.held.Leave()
	if !c.beginWait(x) {
		return t.mayPass()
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
	if t.pause > 0 && !sleep.For(ctx, t.pause/2+rand.N(t.pause/2)) {
		return false
	}

	t.release = cmp.Or(c.state.expectRelease(m, c.ID), t.release)
	if !m.Await(ctx, x, c.ID, t.arrived) {
		return false
	}
	t.freed = cmp.Or(t.freed, time.Now())
	c.registry.o.AwaitTable() // the table that has ended the maintenance may also have new destinations
	if t.release == nil {
		return true
	}
	c.state.monitor.newest(c).adaptPrefix(x, w) // so that the new destinations set the pace
	now := c.newestFor(w)
	now.beginRelease(t.release)
	t.limit = t.arrived.Add(time.Duration(t.release.hold.Load()))
	defer time.AfterFunc(max(time.Until(t.limit), 0)+w.overtime(), cancel).Stop()
	l := t.release.lineFor(x)
	if l.await(ctx, now, t) {
		return true
	}
	if x.Context().Err() != nil || (t.wasHeld && c.registry.stopping.Err() != nil) {
		return false
	}
	return !l.isSaturated()
}

// overtime is how long a request waits for its turn after its hold. It would otherwise spend that time in the service's backlog.
func (w *Policy) overtime() time.Duration { return w.total / 2 }

// mayPass reports whether the request is sent without a turn if it can't wait for one.
func (t *turn) mayPass() bool { return !t.wasHeld && t.pause == 0 }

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
