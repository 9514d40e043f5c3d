package upstream

import (
	"fmt"
	"log/slog"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"grapevine/gateway/errcode"
	"grapevine/gateway/errcode/failure"
	"grapevine/gateway/exchange"
	"grapevine/gateway/upstream/breaker"
	"grapevine/gateway/upstream/health"
	"grapevine/internal/base/notify"
)

// clusterBreaker is a cluster's circuit breaker with the rules for what counts as a failure. The breaker is kept in the
// cluster's state while its policy is unchanged.
type clusterBreaker struct {
	cluster *Cluster
	*liveBreaker
	failing      health.Statuses
	failingCalls exchange.GRPCStatuses
	extra        *extraTrials // nil unless it is the breaker of the profile
}

// liveBreaker is the part of a circuit breaker that outlives tables.
type liveBreaker struct {
	*breaker.Breaker
	ledger     *ledger
	unanswered atomic.Pointer[unansweredTrial]
	trials     extraTrials
	recovered  atomic.Int64 // successes since the breaker of the profile has opened
}

// unansweredTrial may be a long poll. Its clients retry most often, so they would otherwise get the next trial too.
type unansweredTrial struct {
	kind  uint64    // the hash of the request's method and path, from hashOf
	until time.Time // the end of the other requests' precedence
}

// watchTrial calls admitNext after wait, unless the timer is stopped.
func (b *liveBreaker) watchTrial(r *exchange.Request, wait time.Duration, admitNext func()) *time.Timer {
	kind := hashOf(r)
	return time.AfterFunc(wait, func() {
		b.unanswered.Store(&unansweredTrial{kind, time.Now().Add(wait)})
		admitNext()
	})
}

func (b *liveBreaker) prefersOtherTrial(r *exchange.Request) bool {
	if !b.Tripped() {
		return false
	}
	last := b.unanswered.Load()
	return last != nil && time.Now().Before(last.until) && last.kind == hashOf(r)
}

// follow tells the breaker which destinations are in use. Its break ends when all that have opened it are replaced.
func (b *liveBreaker) follow(r roster) {
	if b.ledger.follow(r) {
		b.EndBreak()
	}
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
		c.state.noticeMaintenance(c.registry.Maintenance, c.ID) // an allowed client can start a cluster during one
	}
	failing := health.NewStatuses(resilience.CircuitBreaker.Failures())
	calls := exchange.NewGRPCStatuses(resilience.CircuitBreaker.FailureGRPCStatus)
	b := &clusterBreaker{cluster: c, liveBreaker: live, failing: failing, failingCalls: calls}
	if c.hasBreakerOfProfile() {
		b.extra = &live.trials
	}
	return b
}

// forgetBreaker removes the circuit breaker. The results of requests that it let pass are ignored.
func (s *clusterState) forgetBreaker() {
	if s.breaker.Swap(nil) != nil {
		s.metrics.breakerGone()
	}
}

// newBreaker returns a closed circuit breaker. Each change of its state is logged, counted and signalled.
func (s *clusterState) newBreaker(cluster string, policy breaker.Policy, logger *slog.Logger, changed *notify.Signal) *liveBreaker {
	b := &liveBreaker{ledger: newLedger(policy.Window)}
	trialFailed := false // since the breaker was last closed
	b.Breaker = breaker.New(policy, func(c breaker.Change) {
		if s.breaker.Load() != b {
			return
		}
		if c.To == breaker.Closed {
			b.ledger.reset()
			trialFailed = false
			hasRecovered := b.recovered.Swap(0) >= int64(policy.Probes)
			c.Reset = c.Reset && !hasRecovered // closeAfterSuccess also calls Reset
		}
		if c.To != breaker.Open {
			b.trials.renew()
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
		case trialFailed: // a long outage repeats the same two changes after each break
			logger.Debug("circuit breaker changed", attrs...)
		case c.To == breaker.Open:
			trialFailed = c.From == breaker.HalfOpen
			logger.Warn("circuit breaker changed", attrs...)
		default:
			logger.Info("circuit breaker changed", attrs...)
		}
	}, b.ledger.review)
	s.breaker.Store(b)
	return b
}

func (g *clusterBreaker) refuse(x *exchange.Exchange) {
	g.cluster.state.metrics.rejected()
	seconds := max(1, int64((g.Wait()+time.Second-1)/time.Second))
	x.Fail(errcode.CircuitOpen.Problem(fmt.Sprintf("Cluster %s keeps failing and gets no requests for a while.", g.cluster.ID),
		exchange.Field{Name: failure.RetryAfter.Name, Value: strconv.AppendInt(nil, seconds, 10)}))
}

// outcome returns the outcome of a response's head. Finished counts how the body ends: a stream may last for
// hours, and a probe must not wait for it.
func (g *clusterBreaker) outcome(x *exchange.Exchange) breaker.Outcome {
	failed := g.failing.Has(x.Response.Status) || failsCall(x, g.failingCalls)
	if !failed && g.failingCalls != 0 && x.Response.GRPCStatusTrails() && !g.Tripped() {
		x.OnFinish((*callEnd)(g))
		return breaker.Void
	}
	x.OnFinish(g)
	if failed {
		return breaker.Failure
	}
	return breaker.Success
}

// blamed has the cause of an exchange's failure.
var blamed exchange.Slot[culprit]

// blame notes the cause of a failure for attribute, and returns outcome. err is the error of the last attempt.
func (t *attempting) blame(outcome breaker.Outcome, err error) breaker.Outcome {
	if outcome == breaker.Failure && t.c.breaker != nil && t.blamed != nil {
		needed := t.c.subsets != nil && t.c.subsets.standbys == nil && t.l.panics
		blamed.Set(t.x, culprit{t.blamed.process(), err != nil || t.blamed.rejects(t.x), needed})
	}
	return outcome
}

// attribute charges a failed request to its destination, and returns the outcome that counts.
func (g *clusterBreaker) attribute(x *exchange.Exchange, outcome breaker.Outcome) breaker.Outcome {
	g.observeForProfile(x, outcome)
	if outcome == breaker.Failure && !g.ledger.charge(blamed.Get(x)) {
		return breaker.Void
	}
	return outcome
}

// failAfterHead counts a failure of the destination that has sent the response.
func (g *clusterBreaker) failAfterHead(x *exchange.Exchange) {
	for _, d := range g.cluster.destinations {
		if d.address != x.Destination || d.isForeign() {
			continue
		}
		if !g.Tripped() && g.ledger.charge(culprit{process: d.process(), ejectable: x.BodyErr != nil || d.rejects(x)}) {
			g.Fail()
		}
		return
	}
}

// callEnd counts a gRPC call when its trailers are known.
type callEnd clusterBreaker

var successes = sync.Pool{New: func() any {
	return breaker.NewCall(func() breaker.Outcome { return breaker.Success })
}}

func (e *callEnd) Finished(x *exchange.Exchange, err error) {
	g := (*clusterBreaker)(e)
	if x.BodyErr != nil || failsCall(x, g.failingCalls) || g.Tripped() {
		g.Finished(x, err)
		return
	}
	g.countSuccess()
}

func (b *liveBreaker) countSuccess() {
	success := successes.Get().(*breaker.Call)
	b.Do(success)
	successes.Put(success)
}

// Finished reports a failure to the circuit breaker if the backend cut off a response or failed a call after its head. It ignores
// responses to requests that began before the breaker's window. The reason is that replacing a backend ends all its
// streams at once. This is not a failure of the new backend.
func (g *clusterBreaker) Finished(x *exchange.Exchange, _ error) {
	failed := failure.BrokenByDestination(x) || (x.Response.GRPCStatusTrails() && failsCall(x, g.failingCalls))
	if failed && time.Since(x.Started)-x.Queued < g.Policy().Window {
		g.failAfterHead(x)
	}
}

// outcomeOf returns the outcome of a failed attempt. Failures caused by the client or by this node don't count.
func outcomeOf(err error) breaker.Outcome {
	if nothingSent(err) || !isDestinationFailure(err) {
		return breaker.Void
	}
	return breaker.Failure
}
