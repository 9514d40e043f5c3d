package maintenance

import (
	"context"
	"time"

	"grapevine/gateway/exchange"
)

// holding returns the window with the shortest hold among those that keep a request from a cluster, or nil.
func (m *State) holding(x *exchange.Exchange, cluster string) *window {
	ws, now := m.windows.Load(), m.now()
	if w := ws.refusing("", x.Request.Client, now); w != nil {
		return w
	}
	return ws.refusing(cluster, x.Request.Client, now)
}

// Await waits until no maintenance keeps a request from a cluster, and returns until when the request could have waited. It
// returns false if ctx ends, or a window's hold is over, counted from began. A window without hold does that at once.
func (m *State) Await(ctx context.Context, x *exchange.Exchange, cluster string, began time.Time) (limit time.Time, admitted bool) {
	limit = began
	for ctx.Err() == nil {
		changed := m.changed.Next()
		w := m.holding(x, cluster)
		if w == nil {
			return limit, true
		}
		limit = began.Add(time.Duration(w.spec.Hold))
		if !time.Now().Before(limit) {
			break
		}
		next := limit
		if end := w.spec.Until; !end.IsZero() {
			next = earlier(next, time.Now().Add(end.Sub(m.now())))
		}
		w.tally.waiting.Add(1)
		waitFor(ctx, changed, next)
		w.tally.waiting.Add(-1)
	}
	return limit, false
}

// TurnAway responds to a request for a cluster that a maintenance has kept from its destinations.
func (m *State) TurnAway(x *exchange.Exchange, cluster string) {
	if w := m.holding(x, cluster); w != nil {
		w.refuse(x, m.now())
	} else { // it has just ended
		m.AnswerRecalled(x, cluster)
	}
}
