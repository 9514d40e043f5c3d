package upstream

import (
	"fmt"
	"log/slog"
	"strconv"
	"time"

	"grapevine/gateway/breaker"
	"grapevine/gateway/exchange"
	"grapevine/gateway/health"
	"grapevine/gateway/internal/errcode"
	"grapevine/gateway/internal/failure"
	"grapevine/internal/base/notify"
)

// clusterBreaker is a cluster's circuit breaker with the rules for what counts as a failure. The breaker is kept in the
// cluster's state while its policy is unchanged.
type clusterBreaker struct {
	cluster string
	*breaker.Breaker
	failing health.Statuses
	metrics *clusterMetrics
}

// newClusterBreaker returns nil if the cluster has no circuit breaker.
func newClusterBreaker(c *Cluster, logger *slog.Logger, changed *notify.Signal) *clusterBreaker {
	resilience := c.Planned.Policy.Resilience
	if resilience == nil || resilience.CircuitBreaker == nil {
		c.state.forgetBreaker()
		return nil
	}
	policy := breaker.NewPolicy(resilience.CircuitBreaker)
	live := c.state.breaker.Load()
	if live == nil || live.Policy() != policy {
		c.state.forgetBreaker()
		live = c.state.newBreaker(c.ID, policy, logger, changed)
	}
	failing := health.NewStatuses(resilience.CircuitBreaker.Failures())
	return &clusterBreaker{cluster: c.ID, Breaker: live, failing: failing, metrics: c.state.metrics}
}

// forgetBreaker removes the circuit breaker. The results of requests that it let pass are ignored.
func (s *clusterState) forgetBreaker() {
	if s.breaker.Swap(nil) != nil {
		s.metrics.breakerGone()
	}
}

// newBreaker returns a closed circuit breaker. Each change of its state is logged, counted and signalled.
func (s *clusterState) newBreaker(cluster string, policy breaker.Policy, logger *slog.Logger, changed *notify.Signal) (b *breaker.Breaker) {
	b = breaker.New(policy, func(c breaker.Change) {
		if s.breaker.Load() != b {
			return
		}
		s.metrics.breaker(c)
		changed.Notify()
		attrs := []any{"cluster", cluster, "from", c.From.String(), "to", c.To.String(), "at", c.At.UTC().Format(time.RFC3339Nano)}
		if b.OpenedEarly() {
			attrs = append(attrs, "hinted", true)
		}
		switch {
		case c.Reset:
			logger.Info("circuit breaker was reset", attrs...)
		case c.To == breaker.Open:
			logger.Warn("circuit breaker changed", attrs...)
		default:
			logger.Info("circuit breaker changed", attrs...)
		}
	})
	s.breaker.Store(b)
	return b
}

func (g *clusterBreaker) refuse(x *exchange.Exchange) {
	g.metrics.rejected()
	seconds := max(1, int64((g.Wait()+time.Second-1)/time.Second))
	x.Fail(errcode.CircuitOpen.Problem(fmt.Sprintf("Cluster %s keeps failing and gets no requests for a while.", g.cluster),
		exchange.Field{Name: failure.RetryAfter.Name, Value: strconv.AppendInt(nil, seconds, 10)}))
}

// outcome returns the outcome of a response's head. Finished counts how the body ends: a stream may last for
// hours, and a probe must not wait for it.
func (g *clusterBreaker) outcome(x *exchange.Exchange) breaker.Outcome {
	x.OnFinish(g)
	if g.failing.Has(x.Response.Status) {
		return breaker.Failure
	}
	return breaker.Success
}

// Finished reports a failure to the circuit breaker if the backend cut off a response after its head. It ignores
// responses to requests that began before the breaker's window. The reason is that replacing a backend ends all its
// streams at once. This is not a failure of the new backend.
func (g *clusterBreaker) Finished(x *exchange.Exchange, _ error) {
	if failure.BrokenByDestination(x) && time.Since(x.Started)-x.Queued < g.Policy().Window {
		g.Fail()
	}
}

// outcomeOf returns the outcome of a failed attempt. Failures caused by the client or by this node don't count.
func outcomeOf(err error) breaker.Outcome {
	if nothingSent(err) || !isDestinationFailure(err) {
		return breaker.Void
	}
	return breaker.Failure
}
