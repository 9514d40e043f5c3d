package upstream

import (
	"context"
	"errors"
	"net/netip"
	"time"

	"grapevine/gateway/exchange"
)

// A request waits in a queue, because of hold, or for the end of a maintenance. This file has what all must check again afterwards.

// Maintenance is implemented by maintenance.State.
type Maintenance interface {
	// Refuses reports whether the maintenance of a cluster keeps a client out. "" is the whole gateway.
	Refuses(cluster string, client netip.Addr) bool
	// Keeps reports whether a maintenance keeps a request from a cluster, and returns the id that the maintenance has.
	Keeps(x *exchange.Exchange, cluster string) (id string, keeps bool)
	// Hold returns the hold of a cluster's running maintenance, or 0.
	Hold(cluster string) time.Duration
	// MaxHeld returns how many requests a cluster's running maintenance holds, or 0.
	MaxHeld(cluster string) int
	// Await waits for the end of a maintenance.
	Await(ctx context.Context, x *exchange.Exchange, cluster string, began time.Time) (admitted bool)
	// TurnAway responds to a request because of a maintenance.
	TurnAway(x *exchange.Exchange, cluster string)
}

// errMaintenance means that a maintenance has begun while the request waited.
var errMaintenance = errors.New("the cluster is under maintenance")

// isUnderMaintenance reports whether a request that has waited must not be sent. A maintenance doesn't apply to requests
// for forward authentication.
func (c *Cluster) isUnderMaintenance(x *exchange.Exchange, w *Policy) bool {
	m := c.registry.Maintenance
	if m == nil || w.route == nil {
		return false
	}
	_, keeps := m.Keeps(x, c.ID)
	return keeps
}

// isMaintained reports whether a maintenance keeps unknown clients from a cluster.
func (r *Registry) isMaintained(cluster string) bool {
	m := r.Maintenance
	return m != nil && (m.Refuses("", netip.Addr{}) || m.Refuses(cluster, netip.Addr{}))
}

// waiter marks a cluster as the owner of an exchange that waits (see Exchange.Hold). A block ends such an exchange, but the
// end of a grace period doesn't.
type waiter Cluster

// IsWaiting reports whether an exchange with this owner is held or queued.
func IsWaiting(by any) bool {
	_, is := by.(*waiter)
	return is
}

// beginWait returns false if too many requests wait. Otherwise endWait must follow.
func (c *Cluster) beginWait(x *exchange.Exchange) bool {
	x.Hold((*waiter)(c))
	return x.BeginWait()
}

// exemptFromWaitLimit keeps x out of the node's limit of waiting requests. That limit would otherwise cap a raised maxHeld,
// and leave no room in the queues of other clusters.
func exemptFromWaitLimit(x *exchange.Exchange) {
	if l, ok := x.WaitLimit.(interface{ Unbounded() exchange.WaitLimit }); ok {
		x.WaitLimit = l.Unbounded()
	}
}

// endWait also renews what may have expired during the wait.
func (c *Cluster) endWait(x *exchange.Exchange, w *Policy) {
	if !c.isUnderMaintenance(x, w) {
		x.Hold(c.OwnerOf(x))
	}
	x.EndWait()
	if x.OnRetry != nil {
		x.OnRetry(x)
	}
}

// failCanceled responds to a request whose context has ended during a wait.
func failCanceled(x *exchange.Exchange) {
	failAttempt(x, &exchange.AttemptError{Phase: x.Ended(), Err: x.Context().Err()})
}
