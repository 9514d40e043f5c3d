package queue

import (
	"context"
	"errors"
	"slices"
	"time"

	"grapevine/internal/base/notify"
)

// The errors of Ticket.Wait, beside those of its context.
var (
	ErrFull    = errors.New("the queue is full")
	ErrTimeout = errors.New("no place became free in time")
)

// Need is what a request waits for.
type Need struct {
	// Slot asks for a place within maxConcurrent, if the queue has that limit and the ticket has no such place yet.
	Slot bool
	// Destinations asks for a place at one of them, the first if possible.
	Destinations []Destination
}

// Ticket is one request in a queue, from its arrival until Close. It keeps its position if it has to wait again. Only one
// goroutine may use it at a time.
type Ticket struct {
	queue *Queue
	id    uint64
	wake  chan struct{}
	// Waited is the time that all calls of Wait have taken.
	Waited time.Duration

	// The queue's mu guards the fields below.
	entry
	version  uint64    // changes with the claim, except by a grant of the owner
	changes  uint64    // the queue's count before the last call of need
	asked    time.Time // when the current wait began
	admitted bool      // it has had a place, so the size of the queue doesn't apply any more
	refused  bool
}

// Enter returns the ticket for a new request.
func (q *Queue) Enter() *Ticket {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.used = time.Now()
	return q.add()
}

// Queue returns the queue of the ticket.
func (t *Ticket) Queue() *Queue { return t.queue }

// Wait gives up the ticket's destination, and waits until it has what need returns. need is called again after each call
// of Queue.Changed. The waits of a ticket together last at most as long as the queue's timeout.
func (t *Ticket) Wait(ctx context.Context, need func() Need) (err error) {
	q, began := t.queue, time.Now()
	defer func() { t.Waited += time.Since(began) }()
	changes := q.changes.Load()
	settings, waits, err := t.ask(need(), changes, began)
	if !waits {
		return err
	}
	timer := time.NewTimer(settings.Timeout - t.Waited)
	defer timer.Stop()
	for waits {
		select {
		case <-t.wake:
			if now := q.changes.Load(); now != changes {
				changes = now
				waits, err = t.update(need(), changes)
			} else {
				waits, err = t.result(nil)
			}
		case <-timer.C:
			waits, err = t.result(ErrTimeout)
		case <-ctx.Done():
			waits, err = t.result(ctx.Err())
		}
	}
	return err
}

// ask begins a wait.
func (t *Ticket) ask(need Need, changes uint64, now time.Time) (s Settings, waits bool, err error) {
	q := t.queue
	q.mu.Lock()
	defer q.mu.Unlock()
	t.asked, t.changes, t.refused = now, changes, false
	if changes != q.changes.Load() {
		notify.Wake(t.wake)
	}
	t.change(t.claimFor(need))
	if t.waits() && !t.admitted && !q.ledger.paused && q.ledger.waiting.Len() > q.settings.Size {
		t.refused = true
	}
	waits, err = t.settle(nil)
	return q.settings, waits, err
}

// update changes what a wait is for, unless it has ended.
func (t *Ticket) update(need Need, changes uint64) (waits bool, err error) {
	t.queue.mu.Lock()
	defer t.queue.mu.Unlock()
	t.changes = changes
	c := t.claimFor(need)
	same := slices.Equal(c.Wants, t.Wants) && c.WantsSlot == t.WantsSlot && c.MaxSlots == t.MaxSlots && c.MaxAt == t.MaxAt
	if t.waits() && !same {
		t.change(c)
	}
	return t.settle(nil)
}

func (t *Ticket) claimFor(need Need) claim {
	s := t.queue.settings
	c := claim{Slot: t.Slot, WantsSlot: need.Slot && !t.Slot && s.MaxConcurrent > 0, MaxSlots: s.MaxConcurrent, MaxAt: s.MaxConnections}
	if s.MaxConnections > 0 {
		c.Wants = need.Destinations[:min(len(need.Destinations), maxDestinations)]
	}
	return c
}

// result ends the wait with cause, unless that is nil or the wait has ended already.
func (t *Ticket) result(cause error) (waits bool, err error) {
	q := t.queue
	q.mu.Lock()
	defer q.mu.Unlock()
	if cause == ErrTimeout && t.waits() && q.link != nil && (q.heard.Before(t.asked) || time.Since(q.heard) > 2*beat) {
		q.goAlone() // the request may only have waited because no owner serves the queue
	}
	return t.settle(cause)
}

// settle is result with the queue's mu held.
func (t *Ticket) settle(cause error) (waits bool, err error) {
	defer t.queue.wakeOutdated()
	if t.refused {
		cause = ErrFull
	}
	switch {
	case !t.waits():
		t.admitted = true
		return false, nil
	case cause == nil:
		return true, nil
	}
	t.change(claim{Slot: t.Slot})
	t.queue.metrics.reject(cause)
	return false, cause
}

// Destination returns where the ticket has a place, or 0.
func (t *Ticket) Destination() Destination {
	t.queue.mu.Lock()
	defer t.queue.mu.Unlock()
	return t.At
}

// LeaveDestination gives up the place at the ticket's destination, and LeaveSlot the one within maxConcurrent.
func (t *Ticket) LeaveDestination() {
	t.queue.mu.Lock()
	defer t.queue.mu.Unlock()
	if t.At != 0 {
		t.change(claim{Slot: t.Slot})
	}
}

// LeaveSlot: see LeaveDestination.
func (t *Ticket) LeaveSlot() {
	t.queue.mu.Lock()
	defer t.queue.mu.Unlock()
	if t.Slot {
		t.change(claim{At: t.At})
	}
}

// Close gives up all places. It must be called once.
func (t *Ticket) Close() {
	q := t.queue
	q.mu.Lock()
	defer q.mu.Unlock()
	if t.admitted {
		q.metrics.observe(t.Waited)
	}
	q.remove(t)
}

// change replaces the claim, and tells the owner. The queue's mu is held.
func (t *Ticket) change(c claim) {
	t.queue.ledger.set(&t.entry, c)
	t.report()
}

func (t *Ticket) report() {
	t.version++
	t.queue.link.send(t)
}

// grantedHere is called when the node's own ledger has ended the wait.
func (t *Ticket) grantedHere() {
	t.report()
	notify.Wake(t.wake)
}
