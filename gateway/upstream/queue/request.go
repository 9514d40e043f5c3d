package queue

import (
	"context"
	"errors"
	"slices"
	"time"

	"grapevine/internal/base/notify"
)

// The errors of Request.Wait, beside the errors of its context.
var (
	ErrFull    = errors.New("the queue is full")
	ErrTimeout = errors.New("no slot became free in time")
)

// Need is what a request waits for.
type Need struct {
	// Slot asks for a slot within maxConcurrent, if the queue has that limit and the request has no such slot yet.
	Slot bool
	// Destinations asks for a slot at one of them, the first if possible.
	Destinations []Destination
}

// Request is one request in a queue, from its arrival until Close. It keeps its position if it has to wait again. Only one
// goroutine may use it at a time.
type Request struct {
	queue *Queue
	id    uint64
	wake  chan struct{}
	// Waited is the time that all calls of Wait have taken.
	Waited time.Duration
	// MayWait is called when Wait finds no free slot. If it returns false, Wait returns ErrFull. It may be nil.
	MayWait func() bool

	// The queue's mu guards the fields below.
	scheduled
	version  uint64    // changes with the state, except by a grant of the owner
	changes  uint64    // the queue's count before the last call of need
	asked    time.Time // when the current wait began
	admitted bool      // it has had a slot, so the size of the queue doesn't apply any more
	refused  bool
	answered bool // an owner has replied since the current wait began
	// former has the earlier owners that still count its slots, with the times when the node turned to others.
	former map[*link]time.Time
}

// Enter adds a request, which holds no slot yet.
func (q *Queue) Enter() *Request {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.used = time.Now()
	return q.add()
}

// Queue returns the queue of the request.
func (r *Request) Queue() *Queue { return r.queue }

// Wait gives up the request's destination, and waits until it has what need returns. need is called again after each call
// of Queue.Changed. The waits of a request together last at most as long as the queue's timeout.
func (r *Request) Wait(ctx context.Context, need func() Need) (err error) {
	q := r.queue
	began := time.Now()
	defer func() { r.Waited += time.Since(began) }()
	changes := q.changes.Load()
	settings, waits, err := r.ask(need(), changes, began)
	if waits && r.MayWait != nil && !r.MayWait() {
		waits, err = r.result(ErrFull)
	}
	if !waits {
		return err
	}
	timer := time.NewTimer(settings.Timeout - r.Waited)
	defer timer.Stop()
	for waits {
		select {
		case <-r.wake:
			if now := q.changes.Load(); now != changes {
				changes = now
				waits, err = r.update(need(), changes)
			} else {
				waits, err = r.result(nil)
			}
		case <-timer.C:
			waits, err = r.result(ErrTimeout)
		case <-ctx.Done():
			waits, err = r.result(ctx.Err())
		}
	}
	return err
}

// ask begins a wait.
func (r *Request) ask(need Need, changes uint64, now time.Time) (s Settings, waits bool, err error) {
	q := r.queue
	q.mu.Lock()
	defer q.mu.Unlock()
	r.asked = now
	r.changes = changes
	r.refused, r.answered = false, false
	if changes != q.changes.Load() {
		notify.Wake(r.wake)
	}
	r.change(r.stateFor(need))
	mayRefuse := r.waits() && !r.admitted && !q.scheduler.paused
	if mayRefuse && q.scheduler.waiting.Len() > q.settings.Size {
		r.refused = true
	}
	waits, err = r.settle(nil)
	return q.settings, waits, err
}

// update changes what a wait is for, unless it has ended.
func (r *Request) update(need Need, changes uint64) (waits bool, err error) {
	r.queue.mu.Lock()
	defer r.queue.mu.Unlock()
	r.changes = changes
	st := r.stateFor(need)
	same := slices.Equal(st.Wants, r.Wants) && st.WantsSlot == r.WantsSlot && st.MaxSlots == r.MaxSlots && st.MaxAt == r.MaxAt
	if r.waits() && !same {
		r.change(st)
	}
	return r.settle(nil)
}

func (r *Request) stateFor(need Need) state {
	s := r.queue.settings
	st := state{Slot: r.Slot, WantsSlot: need.Slot && !r.Slot && s.MaxConcurrent > 0, MaxSlots: s.MaxConcurrent, MaxAt: s.MaxConnections}
	if s.MaxConnections > 0 {
		st.Wants = need.Destinations[:min(len(need.Destinations), maxDestinations)]
	}
	return st
}

// result ends the wait with cause, unless that is nil or the wait has ended already.
func (r *Request) result(cause error) (waits bool, err error) {
	q := r.queue
	q.mu.Lock()
	defer q.mu.Unlock()
	timedOutAtOwner := cause == ErrTimeout && r.waits() && q.link != nil
	if timedOutAtOwner && (q.heard.Before(r.asked) || time.Since(q.heard) > 2*beat) {
		q.goAlone() // the request may only have waited because no owner serves the queue
	}
	return r.settle(cause)
}

// settle is result with the queue's mu held.
func (r *Request) settle(cause error) (waits bool, err error) {
	defer r.queue.wakeOutdated()
	if r.refused {
		cause = ErrFull
	}
	switch {
	case !r.waits():
		r.admitted = true
		return false, nil
	case cause == nil:
		return true, nil
	}
	r.change(state{Slot: r.Slot})
	r.queue.metrics.reject(cause)
	return false, cause
}

// Destination returns where the request has a slot, or 0.
func (r *Request) Destination() Destination {
	r.queue.mu.Lock()
	defer r.queue.mu.Unlock()
	return r.At
}

// LeaveDestination gives up the request's slot at its destination. The request keeps its slot within maxConcurrent.
func (r *Request) LeaveDestination() {
	r.queue.mu.Lock()
	defer r.queue.mu.Unlock()
	if r.At != 0 {
		r.change(state{Slot: r.Slot})
	}
}

// LeaveSlot gives up the request's slot within maxConcurrent. The request keeps its slot at the destination.
func (r *Request) LeaveSlot() {
	r.queue.mu.Lock()
	defer r.queue.mu.Unlock()
	if r.Slot {
		r.change(state{At: r.At})
	}
}

// Close gives up all slots. It must be called once.
func (r *Request) Close() {
	q := r.queue
	q.mu.Lock()
	defer q.mu.Unlock()
	if r.admitted {
		q.metrics.observe(r.Waited)
		q.held.add(time.Since(r.since) - r.Waited)
	}
	q.remove(r)
}

// change replaces the state, and tells the owner. The queue's mu is held.
func (r *Request) change(st state) {
	r.queue.scheduler.set(&r.scheduled, st)
	r.report()
}

func (r *Request) report() {
	r.version++
	r.queue.link.send(r)
	for l := range r.former {
		l.send(r)
	}
}

// stayWith lets a former owner go on counting the request's places. Gossip may wrongly report its death for a moment, and it
// would pass these places to the nodes that still ask it. The queue's mu is held.
func (r *Request) stayWith(l *link) {
	if r.former == nil {
		r.former = map[*link]time.Time{}
	}
	r.former[l] = time.Now()
}

// grantedHere is called when the node's own scheduler has ended the wait.
func (r *Request) grantedHere() {
	r.report()
	notify.Wake(r.wake)
}
