package maintenance

import (
	"context"
	"net/netip"
	"time"

	"grapevine/gateway/exchange"
)

// This file ends the exchanges (requests and streams) that are still in flight when a maintenance's grace period is over. A window is
// "overdue" from then on. A window with endStreams is overdue from its start, but until the grace period is over, it ends only
// subscriptions: WebSockets and event streams, whose clients can reconnect.

// AbortEvery is the interval at which exchanges in flight are checked after the grace period. Requests that
// began with the previous table may appear late.
const AbortEvery = time.Second

// overdue returns the active windows that end exchanges now. next is the earliest end of the other active windows' grace periods, or
// zero if there is none.
func (ws *Windows) overdue(now time.Time) (overdue []*window, next time.Time) {
	if ws == nil {
		return nil, next
	}
	for _, w := range ws.list {
		switch end := w.overdue(); {
		case w.pending || !w.active(ws.now()): // a window that isn't running ends no requests
		case now.Before(end) && !w.spec.EndStreams:
			next = earlier(next, end)
		default:
			overdue = append(overdue, w)
		}
	}
	return overdue, next
}

// round is one check of all exchanges in flight.
type round struct {
	now       time.Time
	overdue   []*window
	clusterOf ClusterOf
	drained   map[*window]int // the number of WebSockets and event streams that each window has ended
}

// aborts reports whether an overdue window ends an exchange, and if so counts it. With endStreams, it also calls End on a
// subscription. by is the exchange's owner, the value given to Exchange.Hold, and client is the client's address.
func (r *round) aborts(by any, client netip.Addr) bool {
	cluster, isStream := r.clusterOf(by)
	if cluster == "" {
		return false
	}
	subscription, isSubscription := by.(*exchange.Subscription)
	for _, w := range r.overdue {
		covers := w.cluster == "" || w.cluster == cluster
		unsubscribes := isSubscription && w.spec.EndStreams
		isDue := unsubscribes || !r.now.Before(w.overdue())
		if !covers || !isDue || w.admits(client) || (w.spec.AllowReads && exchange.IsReadOwner(by)) {
			continue
		}
		if most := w.spec.DrainPerSecond; isStream && most > 0 {
			if r.drained[w] >= most {
				continue
			}
			r.drained[w]++
		}
		if unsubscribes {
			subscription.End()
		}
		w.tally.ended.Add(1)
		return true
	}
	return false
}

// earlier returns the earlier time. A zero time is ignored.
func earlier(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}

// waitFor waits for a change or a time, which may be zero. It returns false if ctx ends first.
func waitFor(ctx context.Context, changed <-chan struct{}, moment time.Time) bool {
	var due <-chan time.Time
	if !moment.IsZero() {
		timer := time.NewTimer(time.Until(moment))
		defer timer.Stop()
		due = timer.C
	}
	select {
	case <-changed:
	case <-due:
	case <-ctx.Done():
		return false
	}
	return true
}

// ClusterOf returns the cluster of an exchange, given its owner (see Exchange.Hold), and whether the exchange is a
// WebSocket or an event stream. The cluster is "" for other owners.
type ClusterOf func(by any) (cluster string, stream bool)

// EndOverdue runs until ctx is done. It ends the exchanges that are still in flight after a window's grace period. If the window has
// endStreams, it ends subscriptions without waiting for the grace period. abort must end each exchange for which match returns true.
func (m *State) EndOverdue(ctx context.Context, abort func(match func(by any, client netip.Addr) bool), clusterOf ClusterOf) {
	var looked time.Time
	for {
		changed, now := m.changed.Next(), time.Now()
		overdue, next := m.windows.Load().overdue(now)
		if len(overdue) > 0 && !now.Before(looked.Add(AbortEvery)) {
			r := round{now: now, overdue: overdue, clusterOf: clusterOf, drained: map[*window]int{}}
			abort(r.aborts)
			looked = now
		}
		if len(overdue) > 0 {
			next = earlier(next, looked.Add(AbortEvery))
		}
		if !waitFor(ctx, changed, next) {
			return
		}
	}
}
