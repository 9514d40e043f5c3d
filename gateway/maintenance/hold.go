package maintenance

import (
	"cmp"
	"context"
	"net/netip"
	"time"

	"grapevine/gateway/exchange"
)

// This file holds requests. If a maintenance has a hold, a new request doesn't get 503 at once, but waits up to that long for the
// maintenance to end. For example, with a hold of 10s, a request is forwarded if the maintenance ends 4s after its arrival, and gets
// 503 after 10s if the maintenance is still running.

// holding returns the window that keeps a request from a cluster, or nil. A window of the whole gateway comes first. Otherwise, the
// window with the shortest hold is returned, even if it has no hold at all.
func (m *State) holding(x *exchange.Exchange, cluster string) *window {
	ws := m.windows.Load().For(x)
	if ws == nil {
		return nil
	}
	now := m.now()
	if w := ws.refusing("", x.Request.Client, now); w != nil {
		return w
	}
	return ws.refusingRequest(x, cluster, now)
}

// Hold returns the shortest hold of a cluster's running maintenances, or 0 if none of them has one.
func (m *State) Hold(cluster string) (shortest time.Duration) {
	ws := m.windows.Load()
	if ws == nil {
		return 0
	}
	for _, w := range ws.byCluster[cluster] {
		if hold := time.Duration(w.spec.Hold); hold > 0 && w.active(m.now()) {
			shortest = min(cmp.Or(shortest, hold), hold)
		}
	}
	return shortest
}

// DefaultMaxHeld is how many requests a node holds for a cluster if the window has no maxHeld.
const DefaultMaxHeld = 1000

// MaxHeld returns the lowest limit of held requests among a cluster's running maintenances, or 0 if there is none.
func (m *State) MaxHeld(cluster string) (lowest int) {
	ws := m.windows.Load()
	if ws == nil {
		return 0
	}
	for _, w := range ws.byCluster[cluster] {
		if w.active(m.now()) {
			most := cmp.Or(w.spec.MaxHeld, DefaultMaxHeld)
			lowest = min(cmp.Or(lowest, most), most)
		}
	}
	return lowest
}

// Await waits until no maintenance keeps a request from a cluster, and then returns true. It returns false if ctx ends, or if the
// window's hold, counted from began, is over. For a window without a hold, it returns false at once.
func (m *State) Await(ctx context.Context, x *exchange.Exchange, cluster string, began time.Time) (admitted bool) {
	var counted *tally
	for ctx.Err() == nil {
		changed := m.changed.Next()
		w := m.holding(x, cluster)
		if w == nil {
			return true
		}
		limit := began.Add(time.Duration(w.spec.Hold))
		if !time.Now().Before(limit) {
			break
		}
		next := limit
		if end := w.spec.Until; !end.IsZero() {
			next = earlier(next, time.Now().Add(end.Sub(m.now())))
		}
		if counted != w.tally {
			counted = w.tally
			counted.held.Add(1)
		}
		w.tally.waiting.Add(1)
		waitFor(ctx, changed, next)
		w.tally.waiting.Add(-1)
	}
	return false
}

// TurnAway responds to a request for a cluster that a maintenance has kept from its destinations.
func (m *State) TurnAway(x *exchange.Exchange, cluster string) {
	if w := m.holding(x, cluster); w != nil {
		w.refuse(x, m.now())
	} else { // it has just ended
		m.AnswerAborted(x, cluster)
	}
}

// ArrivalRate estimates how many requests a second a cluster's running maintenance holds or turns away.
func (m *State) ArrivalRate(cluster string) float64 {
	w := m.windows.Load().refusing(cluster, netip.Addr{}, m.now())
	if w == nil {
		return 0
	}
	age := max(time.Since(w.began).Seconds(), 1)
	waiting := float64(w.tally.waiting.Load())
	recent := waiting / min(age, max(time.Duration(w.spec.Hold).Seconds(), 1)) // too low if the hold is full
	return max(recent, (waiting+float64(w.tally.turnedAway.Load()))/age)
}
