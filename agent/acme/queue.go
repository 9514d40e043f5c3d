package acme

import (
	"context"
	"sync"
	"time"

	"grapevine/internal/base/sleep"
)

const (
	parallelOrders = 32
	parallelChecks = 64
	// parallelChanges limits the orders that have yet to add their DNS record. So others wait for a slow provider or command
	// before their orders begin, and by priority.
	parallelChanges = 10
	// After these times, an order or a check continues without its place in the queue, so that hosts which don't
	// respond can't occupy all places.
	slowOrder = 5 * time.Second
	slowCheck = time.Second
)

// priority is the rank of a host in a queue. The lowest comes first.
type priority int

const (
	ofRequests priority = iota // of orders that have begun
	ofRenewals
	ofOperators
	ofNewHosts
	ofRetries
	priorities
)

// queue limits how many hosts do something at the same time.
type queue struct {
	mu      sync.Mutex // guards the fields below
	free    int        // the number of places that nobody has
	waiting [priorities][]*waiter
}

type waiter struct {
	admitted chan struct{} // closed when it has a place
	gone     bool
}

// enter waits for a place. ok is false if ctx is done first. The caller must call leave in either case, and may call it
// more than once.
func (q *queue) enter(ctx context.Context, p priority) (leave func(), ok bool) {
	w := &waiter{admitted: make(chan struct{})}
	q.mu.Lock()
	q.waiting[p] = append(q.waiting[p], w)
	q.admit()
	q.mu.Unlock()
	sleep.On(ctx, w.admitted)
	return sync.OnceFunc(func() { q.leave(w) }), ctx.Err() == nil
}

func (q *queue) leave(w *waiter) {
	q.mu.Lock()
	defer q.mu.Unlock()
	select {
	case <-w.admitted:
		q.free++
		q.admit()
	default:
		w.gone = true
	}
}

// admit gives the free places to the first waiters. q.mu must be held.
func (q *queue) admit() {
	for p := range q.waiting {
		for ; q.free > 0 && len(q.waiting[p]) > 0; q.waiting[p] = q.waiting[p][1:] {
			if w := q.waiting[p][0]; !w.gone {
				q.free--
				close(w.admitted)
			}
		}
	}
}
