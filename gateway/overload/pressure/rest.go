package pressure

import (
	"context"

	"grapevine/internal/base/notify"
	"grapevine/internal/base/sleep"
)

// This file lets the guard of an idle node rest. With a small limit, it would otherwise measure twenty times a second.

// Rouse makes a resting guard measure at once, and then at its usual pace. Servers call it for each new connection, which takes
// memory before its first request is admitted.
func (g *Guard) Rouse() {
	if g != nil && g.resting.Load() && g.resting.Swap(false) {
		notify.Wake(g.wake)
	}
}

// mayRest reports whether there are no requests, and the used bytes are far from any level. If so, Rouse ends the rest.
func (g *Guard) mayRest(used int64) bool {
	if g.Level() != Normal || used >= g.share(thresholds[Short].used) {
		return false
	}
	g.resting.Store(true) // first, so that a request is either seen or rouses
	if g.sum().total > 0 {
		g.resting.Store(false)
		return false
	}
	return true
}

// rest waits for at most maxPause, and reports whether Rouse has ended that.
func (g *Guard) rest(ctx context.Context) (wasRoused bool) {
	select {
	case <-g.wake:
		return true
	case <-sleep.After(maxPause):
	case <-ctx.Done():
	}
	return false
}
