package upstream

import (
	"sync"
	"time"

	"grapevine/gateway/exchange"
)

// The retry of the defaults applies to services for which nobody has chosen it, so it must do no harm if a request fails everywhere.
// Unlike a route's own retry, it pauses while it doesn't help, ejects no further destinations, moves no session, and uses no backup.

const (
	// Each retry that fails adds futileCost to a cluster's debt, each one that succeeds takes twice that off, and the debt
	// shrinks with time. There are no retries while it is above maxDebt, so they go on if a third of them succeed.
	futileCost = 5 * time.Second
	maxDebt    = 3 * futileCost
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

func (d *retryDebt) record(failed bool) {
	change := -2 * futileCost
	if failed {
		change = futileCost
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	debt := max(time.Until(d.paidAt), 0) + change
	d.paidAt = time.Now().Add(min(debt, maxDebt+futileCost)) // a burst of failures must not cause a long pause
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

// staysBound reports whether a client keeps its destination, although a retry has gone to another one.
func (c *Cluster) staysBound(x *exchange.Exchange) bool {
	return IsRepeatedByDefault(x) && c.HasAffinity(&x.Request)
}

// isFutile reports whether the retry of the defaults pauses for an attempt that may have been executed.
func (t *attempting) isFutile(err error) bool {
	return t.policy.inheritsRetry && !noDestinationReached(err) && !t.c.state.debt.allowsRetry()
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
