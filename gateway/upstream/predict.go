package upstream

import (
	"errors"
	"fmt"
	"time"

	"grapevine/gateway/errcode"
	"grapevine/gateway/errcode/failure"
	"grapevine/gateway/exchange"
	"grapevine/gateway/limit"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/gateway/upstream/breaker"
	"grapevine/gateway/upstream/tlsclient"
)

// remembered is how long a failed attempt predicts the next ones. The backend may have been repaired since.
const remembered = time.Minute

// Prediction is the error that a request to a cluster would cause. Status is 0 if the request is expected to reach a
// destination and to receive its response.
type Prediction struct {
	Status int
	// Detail continues a sentence such as "The route matches, but".
	Code, Detail string
	// Setting governs the error. It is "" if that is the usual setting of the code.
	Setting string
	// Observed means that the request would be sent, and is expected to fail because the latest attempts have.
	Observed bool
}

// Refuse reports the error to x.DryRun.
func (p Prediction) Refuse(x *exchange.Exchange, detail string) {
	if x.DryRun.Status == 0 {
		x.DryRun.Observed = p.Observed
	}
	x.DryRun.GovernedBy(p.Setting)
	x.DryRun.Refuse(p.Status, p.Code, detail)
}

// Predict returns the error that a request of the gateway itself, with the policy w, would cause now.
func (c *Cluster) Predict(w *Policy) Prediction {
	c.start()
	return c.predict(c.destinationSet.Load(), new(exchange.Request), timeout{limit: w.bounds.Timeout})
}

func (c *Cluster) predict(l *destinationSet, x *exchange.Request, t timeout) Prediction {
	unavailable := func(code *errcode.Code, setting, format string, args ...any) Prediction {
		return Prediction{Status: code.Status, Code: code.Name, Detail: fmt.Sprintf(format, args...), Setting: setting}
	}
	none, most := c.predictDestination(l, x) < 0, int64(c.Planned.Policy.MaxConcurrent)
	longLived := int64(c.Planned.Policy.MaxLongLived)
	switch b, a, q := c.breaker.explain(), c.adaptiveLimit(), c.queue.Status(); {
	case longLived > 0 && c.state.inside.LongLived.Now() >= longLived && limit.IsLongLived(x):
		return unavailable(errcode.TooManyConnections, "maxLongLived"+errcode.InCluster, "its cluster %s has reached its limit of %d long-lived connections.", c.ID, longLived)
	case q != nil && q.Waiting+q.Elsewhere >= q.Size:
		return unavailable(errcode.QueueFull, "queue.size"+errcode.InCluster, "its cluster %s is busy, and %d requests wait in its queue.", c.ID, q.Size)
	case q == nil && most > 0 && c.state.inside.Requests.Now() >= most:
		return unavailable(errcode.Overloaded, "maxConcurrent"+errcode.InCluster, "its cluster %s has reached its limit of %d concurrent requests.", c.ID, most)
	case a.rejects():
		return unavailable(errcode.Overloaded, "adaptiveConcurrency"+errcode.InCluster, "its cluster %s is slow, and has reached its adaptive limit of %d concurrent requests.", c.ID, a.Limit)
	case b != nil && b.State == breaker.Open.String() && !c.breaker.extra.wouldAdmit(x):
		return unavailable(errcode.CircuitOpen, "", "the circuit breaker of its cluster %s is open for another %s.", c.ID, time.Duration(b.OpenForMs)*time.Millisecond)
	case none && l.noneUsable:
		return unavailable(errcode.NoHealthyDestination, c.addressSetting(), "its cluster %s has no healthy destination.%s", c.ID, c.firstProblem())
	case none && c.Planned.Discovery != nil:
		return unavailable(errcode.NoDestination, c.addressSetting(), "its cluster %s has no destination: %s.", c.ID, c.Planned.Discovery.WhyEmpty())
	case none:
		return unavailable(errcode.NoDestination, "", "its cluster %s has no destination.", c.ID)
	}
	return c.predictAttempts(l, x, t)
}

// firstProblem returns a sentence about the first destination that has a reason to be unused, or "".
func (c *Cluster) firstProblem() string {
	for _, d := range c.explainDestinations(c.destinationSet.Load()) {
		if d.Why != "" {
			return fmt.Sprintf(" %s: %s", d.Address, d.Why)
		}
	}
	return ""
}

// predictAttempts predicts an error if every destination that the request can reach is full or expected to fail.
func (c *Cluster) predictAttempts(l *destinationSet, x *exchange.Request, t timeout) Prediction {
	most := c.maxConnections()
	var failed *failedAttempt
	var address string
	for i, d := range c.destinations {
		if l.use(i, d) == UseNo || most > 0 && d.load.Now() >= most {
			continue
		}
		switch f := d.expectedFailure(x, t.limit); {
		case f == nil:
			return Prediction{}
		case failed == nil || failed.unconnected() && !f.unconnected(): // a request without a connection tries the next
			failed, address = f, d.address
		}
	}
	if failed == nil {
		return Prediction{
			Status: 503, Code: errcode.Overloaded.Name, Setting: "maxConnections" + errcode.InCluster,
			Detail: fmt.Sprintf("each destination of its cluster %s has reached its limit of %d concurrent requests.", c.ID, most),
		}
	}
	last := failed.describe(0)
	p := Prediction{
		Status: last.Status, Code: last.Code, Observed: true,
		Detail: fmt.Sprintf("the latest attempt at each destination of its cluster %s has failed. %s: %s", c.ID, address, last.Cause),
	}
	switch _, rejected := errors.AsType[*tlsclient.Rejection](failed.err); {
	case last.Code == errcode.Timeout.Name:
		p.Setting = t.setting
	case rejected:
		p.Setting = "tls" + errcode.InCluster + ", or the backend's certificate"
	case last.Code == errcode.NoHealthyDestination.Name:
		p.Setting = c.addressSetting()
	}
	return p
}

// addressSetting names the source of the cluster's addresses.
func (c *Cluster) addressSetting() string {
	switch {
	case c.Planned.Layer == plan.LayerAnnounced:
		return "the addresses that the instances announce; agent instances list shows them"
	case c.Planned.Discovery != nil:
		return "discover" + errcode.InCluster + "; agent instances list shows what it finds"
	case c.Planned.IsFormed():
		return "backends in " + plan.RoutePrefix + c.ID
	case c.Planned.Named:
		return "destinations and health" + errcode.InCluster
	}
	return "backends" + errcode.InRoute
}

// expectedFailure returns the destination's last attempt if the request x would probably fail in the same way, or nil. One
// slow or broken page says nothing about the others.
func (d *Destination) expectedFailure(x *exchange.Request, timeout time.Duration) *failedAttempt {
	client := d.pool.created.Load()
	if client == nil {
		return nil
	}
	f, inARow := client.attempts.last.Load(), client.attempts.inARow.Load()
	switch {
	case f == nil || inARow == 0 || time.Since(f.at) > remembered:
		return nil
	case failure.PhaseOf(f.err) == exchange.PhaseTimeout && timeout > f.timeout:
		return nil
	case f.unconnected() || inARow >= spec.DefaultConsecutiveFailures || f.request == hashOf(x):
		return f
	}
	return nil
}

// timeout is the time limit of one attempt, and the setting that defines it.
type timeout struct {
	limit   time.Duration
	setting string
}

// timeoutOf returns the timeout of a route's requests to the cluster. e may be nil.
func (c *Cluster) timeoutOf(s *plan.Settings, r *plan.Route, e *ForwardEndpoint) timeout {
	w := c.policyOf(s, r)
	if e != nil && e.TimeoutMs > 0 {
		w.setTotal(time.Duration(e.TimeoutMs) * time.Millisecond)
	}
	t := timeout{w.bounds.Timeout, "timeout" + errcode.InRoute + ", or in gateway/config/timeouts"}
	switch resilience := c.Planned.Policy.Resilience; {
	case w.bounds.Timeout < w.total && w.inheritsRetry:
		t.setting = "retry.perTryTimeout in " + spec.DefaultsKey
	case w.bounds.Timeout < w.total:
		t.setting = "retry.perTryTimeout" + errcode.InRoute
	case w.total == time.Duration(s.Timeouts.Cap):
		t.setting = "cap in gateway/config/timeouts"
	case e != nil && e.TimeoutMs > 0:
		t.setting = "the timeout of the announced endpoint " + e.Name + ", up to cap in gateway/config/timeouts"
	case r.Spec.Timeout > 0:
		t.setting = "timeout" + errcode.InRoute
	case resilience != nil && resilience.Timeout > 0:
		t.setting = "resilience.timeout" + errcode.InCluster
	}
	return t
}
