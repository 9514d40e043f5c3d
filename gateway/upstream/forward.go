package upstream

import (
	"cmp"
	"fmt"
	"sync"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/gateway/upstream/breaker"
)

// Forward sends x to a destination of the cluster. A request passes these stages from top to bottom, until one responds.
func (c *Cluster) Forward(x *exchange.Exchange, w *Policy) {
	c.start()
	if needsHTTP1(&x.Request) {
		x.RequireHTTP1()
		return
	}
	if r := &x.Request; r.Body != nil && (w.ownIdle || r.IsGRPC()) { // streams may pause in both directions
		r.BodyTimeout = w.bounds.Idle
	}
	if c.lendsRetry(w) { // the route's policy can't have it, because idle routes outlast a change of the defaults
		own := policies.Get().(*Policy)
		defer policies.Put(own)
		*own = *w
		own.inherit(c.defaults.retry)
		w = own
	}
	w.retry.keepBody(&x.Request)
	// 1. maxLongLived.
	if !c.enterLongLived(x) {
		return
	}
	if c.state.maintained.Load() {
		c.noticeEndOfMaintenance()
	}
	// A maintenance with hold comes before the other stages, so that none of them counts the wait. If it begins later, the
	// request leaves them, and passes them again afterwards.
	if c.isUnderMaintenance(x, w) || c.joinsRelease(x, w) || !c.forwardUninterrupted(x, w) {
		c.forwardAfterMaintenance(x, w)
	}
}

func (c *Cluster) forwardWithinLimits(x *exchange.Exchange, w *Policy) {
	// 2. maxConcurrent, or the queue. A request that has waited continues with the cluster that is the newest by then.
	c, admitted := c.takeSlot(x, w)
	if !admitted {
		return
	}
	// 3. The adaptive limit. Like the circuit breaker, it comes after the queue, so that it counts no waiting requests.
	if c.limiter != nil {
		if !c.enterAdaptive(x) {
			return
		}
		defer c.leaveAdaptive(x, x.Attempts, x.Upstream)
	}
	// 4. The circuit breaker, which counts one outcome for all the stages of deliver:
	// 5. hold, which repeats the following stages while no destination can be reached.
	// 6. The subset of destinations, and the time limits of the endpoint and the call (send).
	// 7. The attempts at destinations, including retries (attemptAll).
	if c.breaker != nil {
		c.deliverUnlessOpen(x, w)
	} else {
		c.deliver(x, w)
	}
}

func (c *Cluster) deliverUnlessOpen(x *exchange.Exchange, w *Policy) {
	e := breakerCalls.Get().(*breakerCall)
	*e = breakerCall{c: c, x: x, policy: w, call: e.call}
	passed := !c.breaker.prefersOtherTrial(&x.Request) && c.breaker.Do(e.call)
	*e = breakerCall{call: e.call}
	breakerCalls.Put(e)
	switch {
	case passed:
	case w.turn.canAwaitTrial(c.breaker.Wait()) && w.turn.postpone(x, w.overtime()):
	case c.breaker.extra.begin(&x.Request):
		defer c.breaker.extra.end()
		c.breaker.observeForProfile(x, c.deliver(x, w))
	default:
		c.breaker.refuse(x)
	}
}

// breakerCall is a request that passes the circuit breaker.
type breakerCall struct {
	c      *Cluster
	x      *exchange.Exchange
	policy *Policy
	call   *breaker.Call
}

var breakerCalls = sync.Pool{New: func() any {
	e := new(breakerCall)
	e.call = breaker.NewCall(e.run)
	return e
}}

func (e *breakerCall) run() breaker.Outcome {
	if release := e.call.Probe(); release != nil {
		if e.x.Request.Body != nil {
			defer watchUpload(&e.x.Request, release).Stop()
		}
		written := time.Duration(e.c.Planned.Policy.Resilience.CircuitBreaker.NextTrialAfter)
		wait := cmp.Or(written, e.c.breaker.Policy().Break)
		defer e.c.breaker.watchTrial(&e.x.Request, wait, release).Stop()
	}
	return e.c.breaker.attribute(e.x, e.c.deliver(e.x, e.policy))
}

// deliver returns the outcome for the circuit breaker.
func (c *Cluster) deliver(x *exchange.Exchange, w *Policy) breaker.Outcome {
	if w.turn != nil && c.awaitsCheck() && w.turn.postpone(x, 0) { // after its hold, it is sent in any case
		return breaker.Void
	}
	outcome := c.send(x, w)
	if unreached(x) {
		return c.hold(x, w, outcome)
	}
	return outcome
}

// send chooses the destinations that may get x, adapts the time limits to it, and makes the attempts.
func (c *Cluster) send(x *exchange.Exchange, w *Policy) breaker.Outcome {
	var l *destinationSet
	var timeout time.Duration // of the endpoint
	if c.subsets == nil {
		l = c.destinationSet.Load()
	} else {
		defer c.subsets.vary(x)
		l, timeout = c.chooseSubset(x, w.route)
		if l == nil {
			return breaker.Void
		}
	}
	left, hasDeadline := x.TimeLeft()
	if hasDeadline && left <= 0 {
		failDeadline(x)
		return breaker.Void
	}
	used := repeated.Get(x).took
	if timeout == 0 && !hasDeadline && used == 0 {
		return c.attemptAll(l, x, w)
	}
	own := policies.Get().(*Policy)
	defer policies.Put(own)
	*own = *w
	if timeout != 0 {
		own.setTotal(timeout)
		own.longest = 0
	}
	own.setTotal(max(own.total-used, time.Millisecond))
	if hasDeadline {
		own.setDeadline(left)
	}
	return c.attemptAll(l, x, own)
}

// attemptAll sends x to the destination that the balancer picks, and calls retry if further attempts are needed.
func (c *Cluster) attemptAll(l *destinationSet, x *exchange.Exchange, w *Policy) breaker.Outcome {
	t := attempting{c: c, x: x, policy: w, l: l, upstream: x.Upstream}
	next, err := t.first()
	c, l = t.c, t.l
	if err == nil && next < 0 {
		failNoDestination(x, c.ID, l)
		if len(c.destinations) > 0 && c.subsets == nil {
			d := c.destinations[0]
			x.Cause = fmt.Errorf("none of the %d destinations can be used; %s: %s", len(c.destinations), d.address, d.unusedReason())
		}
		return breaker.Void
	}
	if err == nil {
		if t.endTrial == nil {
			err = t.attemptAt(next, &w.bounds, false)
		} else {
			err = t.attemptTrial(next)
		}
		if t.hasFailed(err) {
			next, err = t.retry(next, err)
			c = t.c
		}
	}
	switch {
	case err == nil:
		x.Response.TunnelIdle = w.tunnel
		return t.blame(c.accept(x, next), nil)
	case err == errAnswered:
		return breaker.Void
	case err == errFull:
		c.shed(x, w)
	case isQueueError(err):
		c.failInQueue(x, err)
	case err == errShut:
		return c.moveToNewestTable(x, w)
	default:
		failAttempt(x, err)
	}
	return t.blame(outcomeOf(err), err)
}
