package balance

import (
	"sync"

	"grapevine/gateway/exchange"
)

// Transfers has the responses of a destination whose bodies are still on their way, such as downloads. The zero value is empty.
type Transfers struct {
	mu   sync.Mutex // guards open
	open map[*exchange.Progress]struct{}
}

// Add keeps the response of x until x finishes.
func (t *Transfers) Add(x *exchange.Exchange) {
	x.Progress.Watch(&x.Response)
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.open == nil {
		t.open = map[*exchange.Progress]struct{}{}
	}
	t.open[&x.Progress] = struct{}{}
	x.OnFinish(t)
}

// Finished implements exchange.Hook.
func (t *Transfers) Finished(x *exchange.Exchange, _ error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.open, &x.Progress)
}

// Advance reports whether one of the responses still makes progress.
func (t *Transfers) Advance() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for progress := range t.open {
		if progress.Advances() {
			return true
		}
	}
	return false
}
