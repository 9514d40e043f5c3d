package queue

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"grapevine/internal/base/notify"
)

// Settings are the limits of a cluster, and the settings of its queue. A limit of 0 is no limit.
type Settings struct {
	MaxConnections, MaxConcurrent int
	Size                          int
	Timeout                       time.Duration
	// Shared makes the limits and the order hold for all nodes together.
	Shared bool
	// OwnerRegion is the region whose nodes own a shared queue, or "".
	OwnerRegion string
}

// Queue is the queue of one cluster on one node. It is safe for concurrent use.
type Queue struct {
	set     *Set
	name    string
	changes atomic.Uint64 // calls of Changed

	// mu guards the fields below, and most fields of the requests. It is taken before the locks of the set and of links.
	mu        sync.Mutex
	settings  Settings
	metrics   series
	scheduler scheduler
	requests  map[uint64]*Request
	outdated  []*Request // those that have waited since before the last change, the oldest first
	used      time.Time  // when the last request arrived
	view      *View      // in which owner was chosen; nil if the queue is not shared
	owner     Node       // the zero Node if there is none
	link      *link      // nil without an owner, and while there are no requests
	heard     time.Time  // when the owner last showed that it serves the queue
	elsewhere int        // requests of other nodes that waited then
	// roundTrip is how long the owner takes to answer, and held how long a request keeps its slot.
	roundTrip, held average
	// probe is a request that wants nothing. It exists while the node is alone: it has an owner, but decides itself.
	// The owner reports on every queue with requests, so the node notices when it is served again.
	probe *Request
}

// Configure sets or replaces the settings. Requests that wait use them after the next call of Changed.
func (q *Queue) Configure(s Settings) {
	q.mu.Lock()
	defer q.mu.Unlock()
	moved := s.OwnerRegion != q.settings.OwnerRegion
	q.settings = s
	if moved {
		q.owner = q.view.ownerOf(q.name, s.OwnerRegion)
	}
	q.route()
}

// Changed makes the requests that wait ask again what they need. They do so in turn, so that a new destination goes to
// the oldest.
func (q *Queue) Changed() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.changes.Add(1)
	q.outdated = slices.DeleteFunc(slices.Collect(maps.Values(q.requests)), func(r *Request) bool { return !r.waits() })
	slices.SortFunc(q.outdated, byArrival)
	q.wakeOutdated()
}

func byArrival(a, b *Request) int { return cmp.Compare(a.id, b.id) }

// wakeOutdated wakes the oldest request that has not noticed the last change. q.mu is held.
func (q *Queue) wakeOutdated() {
	for ; len(q.outdated) > 0; q.outdated = q.outdated[1:] {
		if r := q.outdated[0]; r.waits() && r.changes != q.changes.Load() {
			notify.Wake(r.wake)
			return
		}
	}
	q.outdated = nil
}

// add returns a new request. q.mu is held.
func (q *Queue) add() *Request {
	r := &Request{queue: q, id: q.set.lastID.Add(1), wake: make(chan struct{}, 1)}
	r.since = time.Now()
	r.onGrant = r.grantedHere
	q.requests[r.id] = r
	if len(q.requests) == 1 {
		q.route()
	} else {
		q.link.add(r)
	}
	return r
}

func (q *Queue) remove(r *Request) {
	delete(q.requests, r.id)
	q.link.remove(r)
	for l := range r.former {
		l.remove(r)
	}
	q.scheduler.set(&r.scheduled, state{})
	if len(q.requests) == 0 {
		q.link = nil
	}
}

// route chooses the owner, and moves the requests to it. q.mu is held.
func (q *Queue) route() {
	view := q.set.view.Load()
	if !q.settings.Shared {
		view = nil
	}
	wasWithout := q.view != nil && q.owner.ID == "" && !q.view.isLone()
	nodesChanged := view != nil && view != q.view
	if view != q.view {
		q.view = view
		q.owner = view.ownerOf(q.name, q.settings.OwnerRegion)
	}
	var to *link
	if len(q.requests) > 0 && q.owner.ID != "" {
		to = q.set.linkTo(q.owner.ID)
	}
	asked := false
	if from := q.link; to != from {
		q.link = to
		q.heard = time.Now()
		q.elsewhere = 0
		for _, r := range q.requests {
			if nodesChanged && from != nil && (r.Slot || r.At != 0) {
				r.stayWith(from)
			} else {
				from.remove(r)
			}
			delete(r.former, to)
			to.add(r)
			if r.version > 0 {
				asked = true
				r.report()
			}
		}
	}
	switch {
	case to == nil:
		q.endProbe()
	case wasWithout && asked: // a new owner pauses at first, and these requests may have waited for long
		q.goAlone()
	}
	q.decide()
}

// decide lets the node's own scheduler grant places unless an owner does. q.mu is held.
func (q *Queue) decide() {
	q.scheduler.paused = q.link != nil && q.probe == nil
	q.scheduler.divisor = q.view.gateways()
	q.scheduler.dispatch()
}

// goAlone makes the node use its share of the limits until the owner serves the queue again. q.mu is held.
func (q *Queue) goAlone() {
	if q.probe == nil {
		q.set.logger.Warn("the owner of a queue does not serve it; this node uses its share of the limits", "cluster", q.name, "owner", q.owner.Name)
		q.probe = q.add()
		q.probe.report()
		q.decide()
	}
}

func (q *Queue) endProbe() {
	if probe := q.probe; probe != nil {
		q.probe = nil
		q.remove(probe)
		q.decide()
	}
}

// check is called regularly while the queue has requests on a link.
func (q *Queue) check(l *link) {
	q.mu.Lock()
	defer q.mu.Unlock()
	switch {
	case q.link != l:
		q.withdrawFrom(l)
	case q.probe != nil && len(q.requests) == 1 && time.Since(q.used) > idleAfter:
		q.endProbe()
	case time.Since(q.heard) >= waitTimeout:
		q.goAlone()
	}
}

// withdrawFrom removes the requests that have stayed long enough with a former owner, which may really be dead. q.mu is held.
func (q *Queue) withdrawFrom(l *link) {
	for _, r := range q.requests {
		if since, stays := r.former[l]; stays && time.Since(since) >= waitTimeout {
			delete(r.former, l)
			l.remove(r)
		}
	}
}

// receive handles what the owner at the end of a link says about a request, or about the queue.
func (q *Queue) receive(l *link, answer reply) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.link != l {
		return
	}
	if answer.Paused {
		if answer.Waiting > q.settings.Size {
			q.goAlone()
		}
		return
	}
	r := q.requests[answer.ID]
	if r != nil && r.waits() && !r.answered {
		r.answered = true
		q.roundTrip.add(time.Since(r.asked))
	}
	if r != nil && r.version == answer.Version && r.waits() { // otherwise a newer state is on its way
		switch answer.Result {
		case resultGranted:
			q.scheduler.replace(&r.scheduled, r.granted(answer.At))
		case resultFull:
			r.refused = true
		}
		notify.Wake(r.wake)
	}
	q.heard = time.Now()
	q.elsewhere = max(0, answer.Waiting-q.scheduler.waiting.Len())
	if q.probe != nil {
		q.set.logger.Info("the owner of a queue serves it again", "cluster", q.name, "owner", q.owner.Name)
		q.endProbe()
	}
}
