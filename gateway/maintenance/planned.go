package maintenance

import (
	"context"
	"time"

	"grapevine/internal/base/sleep"
)

// This file begins planned maintenances. Requests need no timer for that, because each compares the start with the clock. But the
// grace period, the queues and the services without instances follow the route table, so a start needs a new one.

// clockEvery is how often the wait for a start reads the clock, which can be corrected meanwhile.
const clockEvery = time.Second

// isPlanned reports whether the window has a start of its own. That remains so after it has begun.
func (w *window) isPlanned() bool { return !w.spec.From.IsZero() }

// nextStart returns the earliest start of the windows that had not begun when their table was built, or zero. ws may be nil.
func (ws *Windows) nextStart() (start time.Time) {
	for i := 0; ws != nil && i < len(ws.list); i++ {
		if w := ws.list[i]; w.pending {
			start = earlier(start, w.spec.From.Time)
		}
	}
	return start
}

// BeginPlanned runs until ctx is done. It calls renew, which must cause a call of Use, when a planned maintenance has begun.
func (m *State) BeginPlanned(ctx context.Context, renew func()) {
	for {
		changed := m.changed.Next()
		var next time.Time
		if start := m.windows.Load().nextStart(); !start.IsZero() {
			wait := start.Sub(m.now())
			if wait <= 0 {
				renew()
				wait = clockEvery // in case it has failed
			} else if wait > clockEvery {
				wait = sleep.ToBeat(clockEvery)
			}
			next = time.Now().Add(wait)
		}
		if !waitFor(ctx, changed, next) {
			return
		}
	}
}
