package maintenance

import (
	"context"
	"net/netip"
	"time"
)

// RecallEvery is the interval at which exchanges in flight are checked after the grace period. Requests that
// began with the previous table may appear late.
const RecallEvery = time.Second

// overdue returns the windows whose grace period has ended, and when the next one ends (zero: none).
func (ws *Windows) overdue(now time.Time) (overdue []*window, next time.Time) {
	if ws == nil {
		return nil, next
	}
	for _, w := range ws.list {
		switch end := w.overdue(); {
		case !w.active(ws.now()):
		case now.Before(end):
			next = earlier(next, end)
		default:
			overdue = append(overdue, w)
		}
	}
	return overdue, next
}

// recalls reports whether one of the overdue maintenances ends a client's exchange. drained contains the number of
// WebSockets and event streams that each maintenance has ended in this second.
func recalls(overdue []*window, drained map[*window]int, cluster string, isStream bool, client netip.Addr) bool {
	for _, w := range overdue {
		if (w.cluster == "" || w.cluster == cluster) && !w.admits(client) {
			if most := w.spec.DrainPerSecond; isStream && most > 0 {
				if drained[w] >= most {
					continue
				}
				drained[w]++
			}
			w.tally.ended.Add(1)
			return true
		}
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

// Holder returns the cluster of an exchange, given its owner (see Exchange.Hold), and whether the exchange is a
// WebSocket or an event stream. The cluster is "" for other owners.
type Holder func(by any) (cluster string, stream bool)

// EndOverdue ends the exchanges that are in flight after the grace period, until ctx is done. recall ends the exchanges
// that match.
func (m *State) EndOverdue(ctx context.Context, recall func(match func(by any, client netip.Addr) bool), holder Holder) {
	var looked time.Time
	for {
		changed, now := m.changed.Next(), time.Now()
		overdue, next := m.windows.Load().overdue(now)
		if len(overdue) > 0 && !now.Before(looked.Add(RecallEvery)) {
			drained := make(map[*window]int)
			recall(func(by any, client netip.Addr) bool {
				cluster, isStream := holder(by)
				return cluster != "" && recalls(overdue, drained, cluster, isStream, client)
			})
			looked = now
		}
		if len(overdue) > 0 {
			next = earlier(next, looked.Add(RecallEvery))
		}
		if !waitFor(ctx, changed, next) {
			return
		}
	}
}
