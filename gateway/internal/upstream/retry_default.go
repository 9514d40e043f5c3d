package upstream

import (
	"strings"
	"sync"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/gateway/internal/failure"
	"grapevine/gateway/internal/resend"
)

// The retry of the defaults applies to services for which nobody has chosen it, so it must do no harm if a request fails everywhere.
// Unlike a route's own retry, it pauses while it doesn't help, ejects no further destinations, moves no session, and uses no backup.

const (
	// Each retry that fails adds futileCost to a cluster's debt, each one that succeeds takes twice that off, and the debt
	// shrinks with time. There are no retries while it is above maxDebt, so they go on if a third of them succeed.
	futileCost = 5 * time.Second
	maxDebt    = 3 * futileCost
	// A slow retry that fails costs a multiple of its time instead, so that such retries take about 2 % of one worker.
	slowCostFactor = 50
	maxFutileCost  = 2 * time.Minute
)

// retryDebt is safe for concurrent use. The zero value has no debt.
type retryDebt struct {
	mu     sync.Mutex // guards paidAt
	paidAt time.Time
}

func (d *retryDebt) allowsRetry() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return time.Until(d.paidAt) <= maxDebt
}

// record enters a retry that has kept a backend busy for took.
func (d *retryDebt) record(failed bool, took time.Duration) {
	cost := min(max(futileCost, slowCostFactor*took), maxFutileCost)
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

// lendsRetry reports whether the requests with a policy get the retry of the defaults.
func (c *Cluster) lendsRetry(w *Policy) bool {
	if c.defaults.retry == nil || !w.inheritsRetry {
		return false
	}
	return c.written.UseDefaults == nil || *c.written.UseDefaults
}

// IsRepeatedByDefault reports whether the retry of the defaults has sent a request again after a backend had failed it.
func IsRepeatedByDefault(x *exchange.Exchange) bool { return repeated.Get(x).byDefault }

func (t *attempting) isRepeatedByDefault() bool { return t.retries > 0 && IsRepeatedByDefault(t.x) }

// keepsSession reports whether a request belongs to one destination. Another would not know its session, and might begin a new one.
func (c *Cluster) keepsSession(r *exchange.Request) bool {
	policy := c.Planned.Policy
	hashesURL := policy.HashOn == "path" || strings.HasPrefix(string(policy.HashOn), "query:")
	return c.HasAffinity(r) || (policy.LoadBalancing == "hash" && !hashesURL)
}

// isFutile reports whether the retry of the defaults is left out after an attempt that may have been executed.
func (t *attempting) isFutile(err error) bool {
	if !t.policy.inheritsRetry || noDestinationReached(err) {
		return false
	}
	if t.c.keepsSession(&t.x.Request) {
		return true
	}
	isLost := err != nil && failure.PhaseOf(err) == exchange.PhaseExchange
	if isLost && !resend.AfterLoss(t.x) {
		return true
	}
	return !t.c.state.debt.allowsRetry()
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
