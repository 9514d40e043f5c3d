package queue

import (
	"sync"
	"sync/atomic"
	"time"
)

// owner has the schedulers of the queues whose requests other nodes send to this one. It keeps nothing for a queue without
// requests.
type owner struct {
	sent *atomic.Uint64

	// mu guards the fields below, and all fields of queues, sessions and requests.
	mu       sync.Mutex
	views    []pastView // the current view is last; earlier ones are kept for settle
	queues   map[string]*ownedQueue
	sessions map[string]*session // by id
}

type pastView struct {
	view  *View // nil before the first one
	until time.Time
}

// ownedQueue is the scheduler of one queue.
type ownedQueue struct {
	scheduler
	name     string
	region   string // in which its owner is chosen, as of the latest update
	requests int
	timer    *time.Timer // ends the pause of a new owner; may be nil
}

func (o *owner) init(sent *atomic.Uint64) {
	o.sent = sent
	o.views = []pastView{{}}
	o.queues = map[string]*ownedQueue{}
	o.sessions = map[string]*session{}
}

func (o *owner) setView(v *View) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.views[len(o.views)-1].until = time.Now()
	for time.Since(o.views[0].until) > settle {
		o.views = o.views[1:]
	}
	o.views = append(o.views, pastView{view: v})
	for _, q := range o.queues {
		o.review(q)
	}
}

// review pauses a queue unless this node has been its owner for settle. o.mu is held.
func (o *owner) review(q *ownedQueue) {
	q.stopTimer()
	q.paused = false
	for i := len(o.views) - 1; i >= 0 && !q.paused; i-- {
		past := o.views[i]
		left := settle - time.Since(past.until)
		switch {
		case past.view != nil && past.view.ownerOf(q.name, q.region).ID == past.view.Self:
		case past.until.IsZero():
			q.paused = true
		case left > 0:
			q.paused = true
			q.timer = time.AfterFunc(left, func() {
				o.mu.Lock()
				defer o.mu.Unlock()
				if o.queues[q.name] == q {
					o.review(q)
				}
			})
		}
	}
	q.dispatch()
}

func (q *ownedQueue) stopTimer() {
	if q.timer != nil {
		q.timer.Stop()
		q.timer = nil
	}
}

// takeQueue returns a queue for one more request, and putQueue releases it. o.mu is held.
func (o *owner) takeQueue(name, region string) *ownedQueue {
	q := o.queues[name]
	if q == nil {
		q = &ownedQueue{name: name, region: region}
		o.queues[name] = q
		o.review(q)
	}
	q.requests++
	return q
}

func (o *owner) putQueue(q *ownedQueue) {
	q.requests--
	if q.requests == 0 {
		q.stopTimer()
		delete(o.queues, q.name)
	}
}

// close forgets all sessions, and stops their timers.
func (o *owner) close() {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, s := range o.sessions {
		s.drop()
	}
}
