package upstream

import (
	"math/rand/v2"
	"time"

	"grapevine/gateway/errcode"
	"grapevine/gateway/exchange"
	"grapevine/gateway/upstream/breaker"
	"grapevine/internal/base/sleep"
)

const (
	// maxHeld is the maximum number of requests that wait for each cluster, unless its maintenance sets another.
	maxHeld = 1000
	// holdPause is the pause before a held request tries again. It doubles each time, up to maxHoldPause. Half of
	// it is random, so that not all requests arrive at a starting service at the same time.
	holdPause    = 20 * time.Millisecond
	maxHoldPause = 400 * time.Millisecond
)

// hold sends a request again that has reached no destination, until the route's hold time is over. outcome is the outcome of
// the last call of send.
func (c *Cluster) hold(x *exchange.Exchange, w *Policy, outcome breaker.Outcome) breaker.Outcome {
	if t := w.turn; t != nil {
		if t.pause == 0 {
			c.state.metrics.held()
		}
		t.postpone(x, w.holdTime(x))
		return breaker.Void // also after its hold, because an open breaker would end the wait of all later requests
	}
	if w.holdTime(x) == 0 || !c.state.held.Enter(maxHeld) {
		return outcome
	}
	defer c.state.held.Leave()
	c.state.metrics.held()
	start := time.Now()
	for pause := holdPause; unreached(x); pause = min(2*pause, maxHoldPause) {
		wait := min(pause/2+rand.N(pause/2), w.holdTime(x)-time.Since(start))
		if wait <= 0 {
			return outcome
		}
		if left, ok := x.TimeLeft(); ok {
			wait = min(wait, left)
		}
		if !c.beginWait(x) {
			return outcome
		}
		slept := sleep.For(x.Context(), wait)
		c.endWait(x, w)
		x.DropResponse()
		if !slept {
			failCanceled(x)
			return breaker.Void
		}
		if c.isUnderMaintenance(x, w) {
			c.failInQueue(x, errMaintenance)
			return breaker.Void
		}
		x.Reason = ""
		outcome = c.newestFor(w).send(x, w)
	}
	return outcome
}

// holdTime returns how long a request may wait in total, given the reason why it has reached no destination.
func (w *Policy) holdTime(x *exchange.Exchange) time.Duration {
	if x.Reason == errcode.TunnelDisconnected.Name {
		return max(w.hold, min(tunnelHold, w.total))
	}
	return w.hold
}

// unreached reports whether the gateway responded with an error because no destination could be reached. In this
// case, no destination has received any part of the request, or the request can be repeated (see lostInTunnel).
func unreached(x *exchange.Exchange) bool {
	switch x.Reason {
	case errcode.NoDestination.Name, errcode.NoHealthyDestination.Name, errcode.TunnelDisconnected.Name, errcode.ConnectTimeout.Name:
		return x.Response.Status >= 503
	}
	return false
}
