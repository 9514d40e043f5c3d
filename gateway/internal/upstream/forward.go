package upstream

import (
	"fmt"
	"net/http"
	"sync"
	"time"

	"grapevine/gateway/breaker"
	"grapevine/gateway/exchange"
	"grapevine/gateway/internal/failure"
	"grapevine/gateway/internal/headers"
	"grapevine/gateway/internal/spans"
	"grapevine/gateway/limit"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
)

type bounds = exchange.Bounds

// Policy is how a route's requests are sent to a cluster.
type Policy struct {
	bounds bounds // of one attempt
	// total limits the time until the response's head, for all attempts together. It begins with the first
	// attempt, or at the end of the request.
	total time.Duration
	// perTry limits that time for one attempt, unless it is 0.
	perTry time.Duration
	// longest is how far the deadline of a gRPC call can extend total. It is 0 if a timeout is configured.
	longest time.Duration
	// defaultIdle is set if no idle timeout is configured, and ownIdle if the route has one.
	defaultIdle, ownIdle bool
	// tunnel is the idle timeout of WebSockets, or 0 if none is configured.
	tunnel time.Duration
	retry  *retry // nil: retry only requests that reached no destination
	// hold is how long a request waits if no destination can be reached.
	hold time.Duration
	// route is the route of the client's request. It is nil for the gateway's own requests.
	route *plan.Route
	// includesWait is set if total includes the time in a queue, as for the gateway's own requests.
	includesWait bool
}

// Forward sends x to a destination of the cluster, unless a limit or the circuit breaker refuses it.
func (c *Cluster) Forward(x *exchange.Exchange, w *Policy) {
	c.start()
	if needsHTTP1(&x.Request) {
		x.RequireHTTP1()
		return
	}
	if r := &x.Request; r.Body != nil && (w.ownIdle || r.IsGRPC()) { // streams may pause in both directions
		r.BodyTimeout = w.bounds.Idle
	}
	if most := int64(c.Planned.Policy.MaxLongLived); most > 0 && limit.IsLongLived(&x.Request) {
		if !c.state.inside.LongLived.Enter(most) {
			c.state.metrics.shed()
			limit.FailLongLived(x, c.tooManyLongLived())
			return
		}
		x.OnFinish(&c.state.inside.LongLived)
	}
	c.sendWithinLimit(x, w)
}

// sendWithinLimit sends x if maxConcurrent allows it, or when it is its turn in the queue.
func (c *Cluster) sendWithinLimit(x *exchange.Exchange, w *Policy) {
	if c.queue != nil {
		c.sendInTurn(x, w)
		return
	}
	if most := int64(c.Planned.Policy.MaxConcurrent); most > 0 {
		if !c.state.inside.Requests.Enter(most) {
			c.shed(x)
			return
		}
		c.state.inside.Requests.HoldRequest(x)
	}
	c.sendAdmitted(x, w)
}

func (c *Cluster) sendAdmitted(x *exchange.Exchange, w *Policy) {
	if c.limiter != nil {
		c.sendAdaptively(x, w)
	} else {
		c.sendUnlessOpen(x, w)
	}
}

// sendUnlessOpen sends x through the circuit breaker, if there is one.
func (c *Cluster) sendUnlessOpen(x *exchange.Exchange, w *Policy) {
	if c.breaker == nil {
		c.sendOrHold(x, w)
		return
	}
	e := breakerCalls.Get().(*breakerCall)
	e.c, e.x, e.policy = c, x, w
	if !c.breaker.Do(e.call) {
		c.breaker.refuse(x)
	}
	e.c, e.x, e.policy = nil, nil, nil
	breakerCalls.Put(e)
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
	e.call = breaker.NewCall(func() breaker.Outcome { return e.c.sendOrHold(e.x, e.policy) })
	return e
}}

// send sends x to the destination that the balancer picks, and calls retry if further attempts are needed. It
// returns the outcome for the circuit breaker.
func (c *Cluster) send(x *exchange.Exchange, w *Policy) breaker.Outcome {
	if c.subsets != nil {
		return c.sendToSubset(x, w)
	}
	return c.sendTo(c.lineup.Load(), x, w)
}

func (c *Cluster) sendTo(l *lineup, x *exchange.Exchange, w *Policy) breaker.Outcome {
	if left, ok := x.TimeLeft(); ok {
		return c.sendWithin(left, l, x, w)
	}
	return c.attemptAll(l, x, w)
}

func (c *Cluster) attemptAll(l *lineup, x *exchange.Exchange, w *Policy) breaker.Outcome {
	next, err := c.firstWithPlace(l, x, w)
	if err != nil {
		c.failInQueue(x, err)
		return breaker.Void
	}
	if next < 0 {
		failNoDestination(x, c.ID, l)
		if len(c.destinations) > 0 && c.subsets == nil {
			d := c.destinations[0]
			x.Cause = fmt.Errorf("none of the %d destinations can be used; %s: %s", len(c.destinations), d.address, d.unusedReason())
		}
		return breaker.Void
	}
	err = c.attempt(x, next, &w.bounds)
	if err != nil || w.retry != nil && w.retry.status.Has(x.Response.Status) {
		next, err = c.retry(x, w, l, next, err)
	}
	switch {
	case err == nil:
		x.Response.TunnelIdle = w.tunnel
		return c.accept(x, next)
	case err == errFull:
		c.shed(x)
	case isQueueError(err):
		c.failInQueue(x, err)
	case err == errShut:
		return c.sendWithNewestTable(x, w)
	default:
		failAttempt(x, err)
	}
	return outcomeOf(err)
}

// epoch is the origin for measuring durations. time.Since reads one clock, while time.Now reads two.
var epoch = time.Now()

// attempt sends x to the destination with index at. If it returns nil, x has the response's head, and the
// destination is in use until accept or discard is called. If the error is errFull or errShut, nothing was sent.
func (c *Cluster) attempt(x *exchange.Exchange, at int, b *bounds) error {
	d := c.destinations[at]
	if err := d.enter(c.maxConnections()); err != nil {
		c.vacate(x)
		return err
	}
	x.Attempts++
	if x.OnAttempt != nil {
		x.OnAttempt(x)
	}
	x.Cluster, x.Destination = c.ID, d.address
	c.state.metrics.attempted()
	if x.Recording != nil {
		spans.StartAttempt(x)
	}
	client := d.pool.client()
	to := client.upstream
	if own := c.dedicatedTo(d, x); own != nil {
		to = own
	}
	start := time.Since(epoch)
	var err error
	if c.Planned.Policy.FinishAbandoned {
		err = c.roundTripToEnd(to, x, *b)
	} else {
		err = to.RoundTrip(x, *b)
	}
	took := time.Since(epoch) - start
	x.Upstream += took
	x.Slow = took > time.Second && took > b.Timeout/15
	if err != nil {
		err = atDeadline(x, err)
	}
	d.answered(x, err, took)
	client.attempts.sent(&x.Request, b.Timeout, err)
	if x.Recording != nil {
		spans.DescribeAttempt(x, err)
	}
	if err != nil {
		d.end()
		c.vacate(x)
		c.state.metrics.failed(failure.PhaseOf(err))
		c.noteRefused(d, err)
	}
	return err
}

func (c *Cluster) noteRefused(d *Destination, err error) {
	if why := failure.Refusal(err); why != nil {
		c.state.metrics.refused(why.Reason())
		d.pool.client().refused.record(why)
	}
}

// accept passes the response of a destination on to the client.
func (c *Cluster) accept(x *exchange.Exchange, at int) breaker.Outcome {
	headers.RemoveHopByHopOfResponse(x)
	if x.Response.Status == http.StatusUnauthorized {
		declareBinding(x)
	}
	c.affinity.setCookie(x, at)
	c.state.metrics.answered()
	x.OnFinish(c.destinations[at])
	x.OnFinish(c.state.metrics)
	if c.breaker == nil {
		return breaker.Success
	}
	return c.breaker.outcome(x)
}

// HoldsPlace reports whether a hook keeps a place at a destination, or within the cluster's maxConcurrent.
func (c *Cluster) HoldsPlace(h exchange.Hook) bool {
	switch h.(type) {
	case *Destination, *queuedHook:
		return true
	}
	return !c.isDelayed() && h == exchange.Hook(&c.state.inside.Requests)
}

func (c *Cluster) discard(x *exchange.Exchange, d *Destination) {
	if x.Recording != nil {
		spans.EndAttempt(x)
	}
	x.DropResponse()
	d.end()
	c.vacate(x)
}

// continueAfter is how long to wait for the backend's 100 response. Clients don't wait longer either.
const continueAfter = time.Second

// NewPolicy returns the policy for the requests of a route's clients to a cluster.
func NewPolicy(s *plan.Settings, route *plan.Route, to *plan.Cluster) Policy {
	return newPolicy(s, route, route.Spec, to, newRetry(route.Spec.Retry))
}

// NewSidePolicy returns the policy for requests that the gateway makes up, such as copies. client is the route whose
// access rules they have passed, or nil. retries may be nil.
func NewSidePolicy(s *plan.Settings, client *plan.Route, to *plan.Cluster, timeout time.Duration, retries *spec.Retry) Policy {
	w := newPolicy(s, client, &spec.Route{Timeout: spec.Duration(timeout), IdleTimeout: spec.Duration(timeout), Retry: retries}, to, newRetry(retries))
	w.bounds.Connect = min(w.bounds.Connect, timeout)
	w.includesWait = true
	return w
}

// For returns the policy with the access rules of another route.
func (w Policy) For(route *plan.Route) Policy {
	w.route = route
	return w
}

var policies = sync.Pool{New: func() any { return new(Policy) }}

// ForwardInstead is like Forward for a cluster that replaces the one for which a route's policy w was made.
func (c *Cluster) ForwardInstead(x *exchange.Exchange, s *plan.Settings, route *plan.Route, w *Policy) {
	own := policies.Get().(*Policy)
	*own = newPolicy(s, route, route.Spec, c.Planned, w.retry)
	c.Forward(x, own)
	policies.Put(own)
}

func newPolicy(s *plan.Settings, client *plan.Route, route *spec.Route, to *plan.Cluster, retry *retry) Policy {
	w := Policy{bounds: s.Bounds(route, to.Policy), retry: retry, hold: time.Duration(route.Hold), route: client}
	if retry != nil {
		w.perTry = time.Duration(route.Retry.PerTryTimeout)
	}
	w.setTotal(w.bounds.Timeout)
	if r := to.Policy.Resilience; route.Timeout == 0 && s.Timeouts.Timeout == 0 && (r == nil || r.Timeout == 0) {
		w.longest = plan.FirstSet(spec.DefaultTimeoutCap, s.Timeouts.Cap)
	}
	w.defaultIdle = route.IdleTimeout == 0 && s.Timeouts.IdleTimeout == 0
	w.ownIdle = route.IdleTimeout > 0
	if route.AskBackend {
		w.bounds.Continue = continueAfter
	}
	w.tunnel = plan.FirstSet(0, route.IdleTimeout, s.Timeouts.IdleTimeout)
	return w
}

// setTotal sets the time limit for all attempts together, and derives that of one attempt.
func (w *Policy) setTotal(total time.Duration) {
	w.total, w.bounds.Timeout = total, total
	if w.perTry > 0 {
		w.bounds.Timeout = min(total, w.perTry)
	}
}
