package upstream

import (
	"errors"
	"net/http"
	"strings"
	"sync"
	"time"

	"grapevine/gateway/errcode/failure"
	"grapevine/gateway/exchange"
	"grapevine/gateway/protocol/attempt"
	"grapevine/gateway/spec"
)

// This file has the retries that no route has asked for: the retry in gateway/config/defaults, and the built-in afterBreak. They
// apply to all services, so they must do no harm if a request fails everywhere.
// Unlike a route's own retry, they are suspended while they don't help, eject no further destinations, move no session, and use no backup.

const (
	// Each retry that fails adds futileCost to a cluster's debt, each one that succeeds takes twice that off, and the debt
	// shrinks with time. There are no retries while it is above maxDebt, so they go on if a third of them succeed.
	futileCost = 5 * time.Second
	maxDebt    = 3 * futileCost
	// A retry that fails after more than slowAttempt costs a multiple of its time instead, so that such retries take about 2 % of
	// one worker.
	slowAttempt    = 250 * time.Millisecond
	slowCostFactor = 50
	maxFutileCost  = 2 * time.Minute
)

// retryDebts decides whether a cluster's default retries are suspended. Slow attempts have a separate debt, because theirs can
// last for minutes, and must not suspend the retries of fast failures.
type retryDebts struct{ fast, slow retryDebt }

func (s *clusterState) retryDebts() *retryDebts {
	if s.debts.Load() == nil {
		s.debts.CompareAndSwap(nil, new(retryDebts))
	}
	return s.debts.Load()
}

// allowsRetry reports whether an attempt that has failed after took is repeated.
func (d *retryDebts) allowsRetry(took time.Duration) bool {
	if took > slowAttempt {
		return d.slow.allowsRetry()
	}
	return d.fast.allowsRetry()
}

// record enters a retry that has kept a backend busy for took. A success pays both debts, because it may be fast after a slow failure.
func (d *retryDebts) record(failed bool, took time.Duration) {
	switch {
	case !failed:
		d.fast.record(false, 0)
		d.slow.record(false, 0)
	case took > slowAttempt:
		d.slow.record(true, min(slowCostFactor*took, maxFutileCost))
	default:
		d.fast.record(true, futileCost)
	}
}

// retryDebt measures how many retries have recently failed. It stores the time at which the debt will have shrunk to zero. It is
// safe for concurrent use, and the zero value has no debt.
type retryDebt struct {
	mu     sync.Mutex // guards paidAt
	paidAt time.Time
}

func (d *retryDebt) allowsRetry() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return time.Until(d.paidAt) <= maxDebt
}

// record enters a retry. cost is its debt if it has failed.
func (d *retryDebt) record(failed bool, cost time.Duration) {
	change := -2 * futileCost
	if failed {
		change = cost
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	debt := max(time.Until(d.paidAt), 0)
	most := max(debt, maxDebt+cost) // a burst of failures must not cause a long pause
	d.paidAt = time.Now().Add(min(debt+change, most))
}

// afterBreak is the retry policy of a request for which none is configured. A GET, HEAD or OPTIONS is sent to one other
// destination if its connection breaks before any response, as it does when an instance crashes.
var afterBreak = newRetry(&spec.Retry{Attempts: 1, On: []spec.RetryOn{"reset"}, Methods: []spec.Method{"GET", "HEAD", "OPTIONS"}})

// targetAfterBreak returns the index of another destination for a request whose connection has broken before a response, or -1.
// It needs no slot of the retry budget, because a crash breaks more requests than a budget allows.
func (t *attempting) targetAfterBreak(err error) int {
	isWritten := !t.policy.inheritsRetry || t.c.defaults.section.RetryFor(t.c.written) != nil
	if isWritten || hasAnswered(err) {
		return -1
	}
	if t.x.Request.Body != nil || !t.mayRetry(afterBreak, err) {
		return -1
	}
	next := t.anotherForRetry(t.tried, err)
	if next < 0 {
		return -1
	}
	if t.isFutile(err) {
		t.c.state.metrics.deniedRetry()
		return -1
	}
	t.countRetry(err)
	return next
}

// hasAnswered reports whether a failed attempt has got an invalid response, a part of one, or a reset of its stream.
func hasAnswered(err error) bool {
	attempt, _ := errors.AsType[*exchange.AttemptError](err)
	_, isReset := errors.AsType[*exchange.ResetError](err)
	isPartial := attempt != nil && attempt.Answered
	return isPartial || isReset || failure.Refusal(err) != nil
}

// lendsRetry reports whether the requests with a policy get the retry of the defaults.
func (c *Cluster) lendsRetry(w *Policy) bool {
	if c.defaults.retry == nil || !w.inheritsRetry {
		return false
	}
	return c.written.UseDefaults == nil || *c.written.UseDefaults
}

// IsRepeatedByDefault reports whether the retry of the defaults or afterBreak has sent a request again after a backend had failed it.
func IsRepeatedByDefault(x *exchange.Exchange) bool { return repeated.Get(x).byDefault }

func (t *attempting) isRepeatedByDefault() bool { return t.retries > 0 && IsRepeatedByDefault(t.x) }

// keepsSession reports whether a request belongs to one destination. Another would not know its session, and might begin a new one.
func (t *attempting) keepsSession() bool {
	r, hashOn := &t.x.Request, t.c.Planned.Policy.HashOn
	hashesURL := hashOn == "path" || strings.HasPrefix(string(hashOn), "query:")
	return t.c.HasAffinity(r) || (!hashesURL && t.l.balancer.Hashes(r))
}

// isFutile reports whether a default retry is skipped, after an attempt that a backend may have executed. That is so if the
// request belongs to a session, may crash each backend that gets it, or if too many retries have failed recently.
func (t *attempting) isFutile(err error) bool {
	if !t.policy.inheritsRetry || noDestinationReached(err) {
		return false
	}
	if t.keepsSession() {
		return true
	}
	if t.mayHaveCrashedBackend(err) && !attempt.MayResendAfterLoss(t.x) {
		return true
	}
	return !t.c.state.retryDebts().allowsRetry(t.x.Upstream - t.upstream)
}

// mayHaveCrashedBackend reports whether the backend has ended the connection in place of a response. A proxy in between, such as
// a sidecar or the announcer of a tunnel, reports that with the status 502.
func (t *attempting) mayHaveCrashedBackend(err error) bool {
	if err != nil {
		return failure.PhaseOf(err) == exchange.PhaseExchange
	}
	return t.x.Response.Status == http.StatusBadGateway
}

// anotherForRetry is like another, but keeps the retry of the defaults from the destinations that are out of use, such as
// backups and draining instances.
func (t *attempting) anotherForRetry(tried []int, err error) int {
	next := t.another(tried, err)
	if next >= 0 && t.policy.inheritsRetry && t.l.use(next, t.c.destinations[next]) != UseYes {
		return -1
	}
	return next
}
