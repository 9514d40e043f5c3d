package upstream

import (
	"cmp"
	"context"
	"math/rand/v2"
	"net/netip"
	"slices"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/gateway/plan"
	"grapevine/gateway/upstream/health"
	"grapevine/internal/base/sleep"
)

// A maintenance with hold lets requests wait for its end. Its window is the time in which it applies. After the window, a
// release sends the waiting requests at a pace that the service can take: each waits in a line for its turn (see release.go).
// See docs/design/backends.md#maintenance-mode.

// interrupted marks a request that has no response and must wait: a maintenance began before it could be sent, or it
// was postponed.
var interrupted exchange.Slot[bool]

// forwardUninterrupted forwards a request, and returns false if it was interrupted. The request then has no response,
// and no longer counts for the cluster's limits.
func (c *Cluster) forwardUninterrupted(x *exchange.Exchange, w *Policy) bool {
	x.Hold(c.OwnerOf(x))
	c.forwardWithinLimits(x, w)
	if x.Response.Status != 0 || !interrupted.Get(x) {
		return true
	}
	interrupted.Set(x, false)
	x.FinishHooks(c.OccupiesSlot)
	queued.Set(x, nil)
	x.Reason, x.Cause = "", nil
	return false
}

// forwardAfterMaintenance holds a request until the maintenance has ended, and then forwards it. It responds with an error if the
// request can't wait that long.
func (c *Cluster) forwardAfterMaintenance(x *exchange.Exchange, w *Policy) {
	c.state.unfinished.Add(1)
	defer c.state.unfinished.Add(-1)
	own := *w
	own.turn = &turn{arrived: time.Now(), timeout: w.bounds.Timeout, kind: hashOf(&x.Request)}
	for next := c; next != nil; {
		next = next.forwardInTurn(x, &own)
	}
}

// forwardInTurn waits for the end of the maintenance and for the request's turn, and then forwards it. It returns nil if the
// request has a response. Otherwise the request must wait again, and the result is the cluster to wait for, which differs from c
// if the route has moved to another cluster.
func (c *Cluster) forwardInTurn(x *exchange.Exchange, w *Policy) *Cluster {
	before := x.Upstream
	defer func() { w.turn.leave(x, x.Upstream-before) }()
	admitted := c.awaitRelease(x, w)
	newest := c.state.monitor.newest(c)
	if w.route != nil && x.OwnCluster == nil {
		if route, cluster := c.registry.o.FindMove(w.route); cluster != nil {
			cluster.start()
			w.route, newest = route, cluster
		}
	}
	newest.adaptPrefix(x, w)
	switch {
	case !admitted || !c.mayMoveTo(newest, w): // the destinations from before the maintenance may be drained or gone
		c.turnAway(x)
	case newest.ID != c.ID: // it may have a maintenance of its own
		x.Cluster = newest.ID
		return newest
	case c.isUnderMaintenance(x, w) || !newest.forwardUninterrupted(x, w):
		return c
	}
	return nil
}

// ExpectRelease prepares a cluster for the end of its maintenance, so that its breaker allows a trial request
// afterwards even if this node has held no request.
func (r *Registry) ExpectRelease(cluster string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if s := r.states[cluster]; s != nil {
		s.expectRelease(r.Maintenance, cluster)
		s.noticeMaintenance(r.Maintenance, cluster)
	}
}

// noticeMaintenance records that the cluster is under maintenance, so that its end can be noticed.
func (s *clusterState) noticeMaintenance(m Maintenance, cluster string) {
	if m != nil && m.Refuses(cluster, netip.Addr{}) {
		s.maintained.Store(true)
	}
}

// noticeEndOfMaintenance calls grantTrials once a maintenance without a hold has ended. Requests call it, because a maintenance
// can expire without causing a new table.
func (c *Cluster) noticeEndOfMaintenance() {
	if r := c.state.release.Load(); r != nil && r.began.Load() == nil {
		return // beginRelease grants them
	}
	if !c.registry.Maintenance.Refuses(c.ID, netip.Addr{}) && c.state.maintained.Swap(false) {
		c.grantTrials()
	}
}

// grantTrials lets the open breaker and the ejected destinations get a trial request at once, because the work during a
// maintenance may have repaired the service.
func (c *Cluster) grantTrials() {
	if c.breaker != nil {
		c.breaker.EndBreak()
	}
	for _, m := range c.members() {
		m.Restarted()
	}
}

// expectRelease returns the release that will follow the current window, and creates it if necessary. Without a window
// that holds requests, it returns the last release, or nil.
func (s *clusterState) expectRelease(m Maintenance, window string) *release {
	for {
		r := s.release.Load()
		pending := r != nil && r.began.Load() == nil
		heldLimit := m.MaxHeld(window)
		hold := m.Hold(window) // read last, so that a window that is just ending gets no second release
		if hold == 0 {
			return r
		}
		if pending {
			r.hold.Store(int64(hold))
			r.maxHeld.Store(int64(heldLimit))
			return r
		}
		s.release.CompareAndSwap(r, newRelease(window))
	}
}

// windowFor returns the id of the maintenance that holds a request, or else the id of the cluster.
func (c *Cluster) windowFor(x *exchange.Exchange) string {
	id, _ := c.registry.Maintenance.Keeps(x, c.ID)
	return cmp.Or(id, c.ID)
}

// beginRelease starts the release r, unless it has begun already. It returns false, and does nothing, while the maintenance with
// the id window still lasts.
func (c *Cluster) beginRelease(r *release, window string) bool {
	if c.registry.Maintenance.Refuses(window, netip.Addr{}) {
		return false
	}
	r.begin.Do(func() {
		c.state.maintained.Store(false)
		c.grantTrials()
		c.state.monitor.health.Recheck(time.Duration(r.hold.Load()))
		r.began.Store(new(time.Now()))
	})
	return true
}

// joinsRelease reports whether a new request must line up behind those that a maintenance has held.
func (c *Cluster) joinsRelease(x *exchange.Exchange, w *Policy) bool {
	r := c.state.release.Load()
	if r == nil || w.includesWait || !c.beginRelease(r, r.window) {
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
	breakerAwaitsTrial := c.breaker != nil && c.breaker.Tripped() && c.breaker.Wait() == 0
	l := r.lineFor(x)
	hasLimit := c.Planned.Policy.MaxConcurrent > 0 || c.Planned.Policy.MaxConnections > 0 // released requests may fill it
	isBusy := held > 0 || l.strained.Load() || hasLimit
	return breakerAwaitsTrial || (isBusy && !l.fullSpeed.Load())
}

// canAwaitTrial reports whether a request waits for a breaker's trial that begins after restOfBreak. A service may fail briefly
// after its maintenance, so a held request waits for as long as its hold lasts. t may be nil.
func (t *turn) canAwaitTrial(restOfBreak time.Duration) bool {
	if t == nil {
		return false
	}
	return restOfBreak == 0 || (t.wasHeld && restOfBreak < time.Until(t.limit))
}

// failsCheck reports whether the destination fails the gateway's health check, or the check of its announcer.
func (d *Destination) failsCheck() bool {
	return d.health.State() == health.Unhealthy || d.status.Value() == plan.StatusUnhealthy
}

// awaitsCheck reports whether a released request should wait, because the service may still be starting.
func (c *Cluster) awaitsCheck() bool {
	if !c.state.monitor.health.IsRechecking() {
		return false
	}
	mayServe := func(d *Destination) bool { return c.grade(d) < gradeNone && !d.failsCheck() }
	allFail := slices.ContainsFunc(c.destinations, (*Destination).failsCheck) && !slices.ContainsFunc(c.destinations, mayServe)
	return allFail || slices.ContainsFunc(c.destinations, (*Destination).awaitsFirstCheck)
}

// preferStarted marks as unusable the destinations that fail their checks just after a maintenance, if another destination is
// usable. Otherwise, the rule that ignores health when most destinations fail would send requests to those that are still
// starting.
func (c *Cluster) preferStarted(grades []int) {
	if !c.state.monitor.health.IsRechecking() || !slices.ContainsFunc(grades, func(grade int) bool { return grade < gradeLeaving }) {
		return
	}
	for i, d := range c.destinations {
		if d.failsCheck() {
			grades[i] = gradeNone
		}
	}
}

// postpone sends a request back to the line after a pause, so that it doesn't block others while it can't be sent. It returns
// false if the request has waited long enough: its hold is over, and atLeast has passed since the end of the window.
func (t *turn) postpone(x *exchange.Exchange, atLeast time.Duration) bool {
	if !time.Now().Before(t.limit) && time.Since(t.freed) >= atLeast {
		return false
	}
	t.pause = min(max(2*t.pause, holdPause), maxHoldPause)
	x.DropResponse()
	interrupted.Set(x, true)
	return true
}

// awaitRelease counts a request as waiting, until the maintenance has ended and the request has its turn. It reports whether
// the request may be sent.
func (c *Cluster) awaitRelease(x *exchange.Exchange, w *Policy) (admitted bool) {
	t, m := w.turn, c.registry.Maintenance
	maxWaiting := int64(2 * maxHeld)
	if r := c.state.expectRelease(m, c.windowFor(x)); r != nil {
		maxWaiting = r.maxInRelease()
	}
	if maxWaiting > 2*maxHeld { // the operator has raised the limit
		exemptFromWaitLimit(x)
	}
	if c.isUnderMaintenance(x, w) {
		t.wasHeld = true
		maxWaiting = cmp.Or(int64(m.MaxHeld(c.windowFor(x))), maxWaiting)
	}
	switch {
	case w.includesWait || c.registry.stopping.Err() != nil:
		return false
	case !t.freed.IsZero(): // it has waited before, so the limit doesn't apply again
		c.state.held.Reenter()
	case !c.state.held.Enter(maxWaiting):
		return t.maySkipLine()
	}
	defer c.state.held.Leave()
	if !c.beginWait(x) {
		return t.maySkipLine()
	}
	defer c.endWait(x, w)
	defer func(start time.Time) { x.Queued += time.Since(start) }(time.Now())
	return c.awaitWindowAndTurn(x, w)
}

// awaitWindowAndTurn does the waiting of awaitRelease. It ends early if the client leaves, the node stops, or the
// request's deadline passes.
func (c *Cluster) awaitWindowAndTurn(x *exchange.Exchange, w *Policy) bool {
	exchange.WillBlock(x.Context())
	ctx, cancel := context.WithCancel(x.Context())
	defer cancel()
	defer context.AfterFunc(c.registry.stopping, cancel)()
	if left, ok := x.TimeLeft(); ok {
		defer time.AfterFunc(left, cancel).Stop()
	}

	// First wait for the end of the window. A postponed request begins with its pause.
	t, m := w.turn, c.registry.Maintenance
	if t.pause > 0 && !sleep.For(ctx, t.pause/2+rand.N(t.pause/2)) {
		return false
	}
	t.release = cmp.Or(c.state.expectRelease(m, c.windowFor(x)), t.release)
	if !m.Await(ctx, x, c.ID, t.arrived) {
		return false
	}
	t.freed = cmp.Or(t.freed, time.Now())
	c.registry.o.AwaitTable() // the table that has ended the maintenance may also have new destinations
	if t.release == nil {
		return true
	}

	// Then wait in the line of the release, until the hold and the overtime are over.
	c.state.monitor.newest(c).adaptPrefix(x, w) // so that the new destinations set the pace
	newest := c.newestFor(w)
	newest.beginRelease(t.release, c.ID)
	t.limit = t.arrived.Add(time.Duration(t.release.hold.Load()))
	defer time.AfterFunc(max(time.Until(t.limit), 0)+w.overtime(), cancel).Stop()
	l := t.release.lineFor(x)
	if l.await(ctx, newest, t) {
		return true
	}
	if x.Context().Err() != nil || (t.wasHeld && c.registry.stopping.Err() != nil) {
		return false
	}
	return !l.isSaturated() // a request whose time has run out is still sent, unless the service can take no more
}

// overtime is how long a request may wait for its turn after its hold has run out.
// It would otherwise spend that time in the service's backlog.
func (w *Policy) overtime() time.Duration { return w.total / 2 }

// maySkipLine reports whether a request that can't wait is sent at once. That applies if it was neither held nor postponed.
func (t *turn) maySkipLine() bool { return !t.wasHeld && t.pause == 0 }

// turnAway responds to a request that has stopped waiting without getting its turn.
func (c *Cluster) turnAway(x *exchange.Exchange) {
	switch {
	case x.Context().Err() != nil:
		failCanceled(x)
	case x.PastDeadline():
		failDeadline(x)
	default:
		c.registry.Maintenance.TurnAway(x, c.ID)
	}
}
