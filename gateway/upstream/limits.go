package upstream

import (
	"errors"
	"fmt"

	"grapevine/gateway/errcode"
	"grapevine/gateway/errcode/failure"
	"grapevine/gateway/exchange"
	"grapevine/gateway/limit"
)

// errFull means that the destination has reached maxConnections.
var errFull = errors.New("the destination has reached its request limit")

// enterLongLived counts a WebSocket or an event stream within maxLongLived, or responds and returns false.
func (c *Cluster) enterLongLived(x *exchange.Exchange) bool {
	most := int64(c.Planned.Policy.MaxLongLived)
	if most <= 0 || !limit.IsLongLived(&x.Request) {
		return true
	}
	if !c.state.inside.LongLived.Enter(most) {
		c.state.metrics.shed()
		limit.FailLongLived(x, c.tooManyLongLived())
		return false
	}
	x.OnFinish(&c.state.inside.LongLived)
	return true
}

// takeSlot takes a slot within maxConcurrent or in the queue, and returns the cluster that it belongs to. If admitted is
// false, it has responded.
func (c *Cluster) takeSlot(x *exchange.Exchange, w *Policy) (_ *Cluster, admitted bool) {
	for c.queue != nil {
		now, err := c.awaitTurn(x, w)
		if err != nil {
			c.failInQueue(x, err)
			return c, false
		}
		if now.queue == c.queue {
			return now, true
		}
		c = now
	}
	if most := int64(c.Planned.Policy.MaxConcurrent); most > 0 {
		if !c.state.inside.Requests.Enter(most) {
			c.shed(x, w)
			return c, false
		}
		c.state.inside.Requests.HoldRequest(x)
	}
	return c, true
}

// shed refuses a request because of the cluster's limits. During a release, it waits again while its hold lasts.
func (c *Cluster) shed(x *exchange.Exchange, w *Policy) {
	if w.turn != nil && !x.Reached && w.turn.postpone(x, 0) {
		return
	}
	c.state.metrics.shed()
	failure.Unavailable(x, errcode.Overloaded, fmt.Sprintf("Cluster %s has reached its request limit.", c.ID))
}

func (c *Cluster) tooManyLongLived() string {
	return fmt.Sprintf("Cluster %s has reached its limit of %d long-lived connections.", c.ID, c.Planned.Policy.MaxLongLived)
}

// inFlight returns the number of this node's requests to the cluster.
func (c *Cluster) inFlight() (n int64) {
	for _, d := range c.destinations {
		n += d.load.Now()
	}
	return n
}

// Copies counts the unfinished copies of requests that mirrors send to the cluster.
func (c *Cluster) Copies() *limit.Gate {
	c.start()
	return &c.state.copies
}
