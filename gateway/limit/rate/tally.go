package rate

import "sync"

// tally passes the events of a policy to a Counter until the policy is removed. Requests that are in flight then must
// not create its metrics again.
type tally struct {
	policy  string
	counter Counter

	mu      sync.RWMutex // guards removed
	removed bool
}

func (t *tally) count(event func(Counter, string)) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	if !t.removed {
		event(t.counter, t.policy)
	}
}

func (t *tally) remove() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.removed = true
	t.counter.Forget(t.policy)
}
