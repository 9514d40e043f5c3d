package upstream

import (
	"sync"
	"time"

	"grapevine/gateway/exchange"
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
	// longest is how far the deadline of a gRPC call can extend total. It is 0 if a timeout is configured.
	longest time.Duration
	// defaultIdle is set if no idle timeout is configured, and ownIdle if the route has one.
	defaultIdle, ownIdle bool
	// defaultConnect is set if no connect timeout is configured.
	defaultConnect bool
	// tunnel is the idle timeout of WebSockets, or 0 if none is configured.
	tunnel time.Duration
	retry  *retry // nil: retry only requests that reached no destination, and see afterBreak
	// inheritsRetry is set if the route has no retry policy, so that the cluster may apply the default retry policy.
	inheritsRetry bool
	// hold is how long a request waits if no destination can be reached.
	hold time.Duration
	// turn is set if the request has waited for a maintenance or its release.
	turn *turn
	// route is the route of the client's request. It is nil for the gateway's own requests.
	route *plan.Route
	// includesWait is set if total includes the time in a queue, as for the gateway's own requests.
	includesWait bool
}

// continueAfter is how long to wait for the backend's 100 response. Clients don't wait longer either.
const continueAfter = time.Second

// NewPolicy returns the policy for the requests of a route's clients to a cluster.
func NewPolicy(s *plan.Settings, route *plan.Route, to *spec.Cluster) Policy {
	return newPolicy(s, route, route.Spec, to, newRetry(route.Spec.Retry))
}

// NewSidePolicy returns the policy for requests that the gateway makes up, such as copies. client is the route whose
// access rules they have passed, or nil. retries may be nil.
func NewSidePolicy(s *plan.Settings, client *plan.Route, to *spec.Cluster, timeout time.Duration, retries *spec.Retry) Policy {
	w := newPolicy(s, client, &spec.Route{Timeout: spec.Duration(timeout), IdleTimeout: spec.Duration(timeout), Retry: retries}, to, newRetry(retries))
	w.bounds.Connect = min(w.bounds.Connect, timeout)
	w.includesWait = true
	w.inheritsRetry = false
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
	*own = newPolicy(s, route, route.Spec, c.Planned.Policy, w.retry)
	c.Forward(x, own)
	policies.Put(own)
}

func newPolicy(s *plan.Settings, client *plan.Route, route *spec.Route, to *spec.Cluster, retry *retry) Policy {
	w := Policy{bounds: s.Bounds(route, to), retry: retry, hold: time.Duration(route.Hold), route: client}
	w.inheritsRetry = route.Retry == nil
	w.setTotal(w.bounds.Timeout)
	if r := to.Resilience; route.Timeout == 0 && s.Timeouts.Timeout == 0 && (r == nil || r.Timeout == 0) {
		w.longest = plan.FirstSet(spec.DefaultTimeoutCap, s.Timeouts.Cap)
	}
	if r := to.Resilience; r == nil || r.ConnectTimeout == 0 {
		w.defaultConnect = s.Timeouts.Connect == 0
	}
	w.defaultIdle = route.IdleTimeout == 0 && s.Timeouts.IdleTimeout == 0
	w.ownIdle = route.IdleTimeout > 0
	if route.AskBackend {
		w.bounds.Continue = continueAfter
	}
	w.tunnel = plan.FirstSet(0, route.IdleTimeout, s.Timeouts.IdleTimeout)
	return w
}

// setTotal sets the time limit for all attempts together, and derives the limit of one attempt.
func (w *Policy) setTotal(total time.Duration) {
	w.total, w.bounds.Timeout = total, total
	if w.retry != nil && w.retry.perTry > 0 {
		w.bounds.Timeout = min(total, w.retry.perTry)
	}
}

// inherit gives a copy of a route's policy the retry of the defaults.
func (w *Policy) inherit(r *retry) {
	w.retry = r
	w.setTotal(w.total)
}
