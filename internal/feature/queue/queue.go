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
}

// Queue is the queue of one cluster on one node. It is safe for concurrent use.
type Queue struct {
	set     *Set
	name    string
	changes atomic.Uint64 // calls of Changed

	// mu guards the fields below, and most fields of the tickets. It is taken before the locks of the set and of links.
	mu        sync.Mutex
	settings  Settings
	metrics   series
	ledger    ledger
	tickets   map[uint64]*Ticket
	outdated  []*Ticket // those that have waited since before the last change, the oldest first
	used      time.Time // when the last request arrived
	view      *View     // in which owner was chosen; nil if the queue is not shared
	owner     Node      // the zero Node if there is none
	link      *link     // nil without an owner, and while there are no tickets
	heard     time.Time // when the owner last showed that it serves the queue
	elsewhere int       // requests of other nodes that waited then
	// probe is a ticket without a request, which exists while the node is alone: it has an owner, but decides itself.
	// The owner reports on every queue with tickets, so the node notices when it is served again.
	probe *Ticket
}

// Configure sets or replaces the settings. Requests that wait use them after the next call of Changed.
func (q *Queue) Configure(s Settings) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.settings = s
	q.route()
}

// Changed makes the requests that wait ask again what they need. They do so in turn, so that a new destination goes to
// the oldest.
func (q *Queue) Changed() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.changes.Add(1)
	q.outdated = slices.DeleteFunc(slices.Collect(maps.Values(q.tickets)), func(t *Ticket) bool { return !t.waits() })
	slices.SortFunc(q.outdated, byArrival)
	q.wakeOutdated()
}

func byArrival(a, b *Ticket) int { return cmp.Compare(a.id, b.id) }

// wakeOutdated wakes the oldest request that has not noticed the last change. q.mu is held.
func (q *Queue) wakeOutdated() {
	for ; len(q.outdated) > 0; q.outdated = q.outdated[1:] {
		if t := q.outdated[0]; t.waits() && t.changes != q.changes.Load() {
			notify.Wake(t.wake)
			return
		}
	}
	q.outdated = nil
}

// add returns a new ticket. q.mu is held.
func (q *Queue) add() *Ticket {
	t := &Ticket{queue: q, id: q.set.lastID.Add(1), wake: make(chan struct{}, 1)}
	t.since, t.onGrant = time.Now(), t.grantedHere
	q.tickets[t.id] = t
	if len(q.tickets) == 1 {
		q.route()
	} else {
		q.link.add(t)
	}
	return t
}

func (q *Queue) remove(t *Ticket) {
	delete(q.tickets, t.id)
	q.link.remove(t)
	q.ledger.set(&t.entry, claim{})
	if len(q.tickets) == 0 {
		q.link = nil
	}
}

// route chooses the owner, and moves the tickets to it. q.mu is held.
func (q *Queue) route() {
	view := q.set.view.Load()
	if !q.settings.Shared {
		view = nil
	}
	wasWithout := q.view != nil && q.owner.ID == "" && !q.view.isLone()
	if view != q.view {
		q.view, q.owner = view, view.ownerOf(q.name)
	}
	var to *link
	if len(q.tickets) > 0 && q.owner.ID != "" {
		to = q.set.linkTo(q.owner.ID)
	}
	asked := false
	if from := q.link; to != from {
		q.link, q.heard, q.elsewhere = to, time.Now(), 0
		for _, t := range q.tickets {
			from.remove(t)
			to.add(t)
			if t.version > 0 {
				asked = true
				t.report()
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

// decide lets the node's own ledger grant places unless an owner does. q.mu is held.
func (q *Queue) decide() {
	q.ledger.paused, q.ledger.divisor = q.link != nil && q.probe == nil, q.view.gateways()
	q.ledger.dispatch()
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

// check is called regularly while the queue has tickets on a link.
func (q *Queue) check(l *link) {
	q.mu.Lock()
	defer q.mu.Unlock()
	switch {
	case q.link != l:
	case q.probe != nil && len(q.tickets) == 1 && time.Since(q.used) > idleAfter:
		q.endProbe()
	case time.Since(q.heard) >= patience:
		q.goAlone()
	}
}

// receive handles what the owner at the end of a link says about a ticket, or about the queue.
func (q *Queue) receive(l *link, r reply) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.link != l {
		return
	}
	if r.Paused {
		if r.Waiting > q.settings.Size {
			q.goAlone()
		}
		return
	}
	if t := q.tickets[r.ID]; t != nil && t.version == r.Version && t.waits() { // otherwise a newer claim is on its way
		switch r.Result {
		case resultGranted:
			q.ledger.replace(&t.entry, t.granted(r.At))
		case resultFull:
			t.refused = true
		}
		notify.Wake(t.wake)
	}
	q.heard, q.elsewhere = time.Now(), max(0, r.Waiting-q.ledger.waiting.Len())
	if q.probe != nil {
		q.set.logger.Info("the owner of a queue serves it again", "cluster", q.name, "owner", q.owner.Name)
		q.endProbe()
	}
}

// Status describes the queue of a cluster on one node.
type Status struct {
	Waiting   int     `json:"waiting" doc:"this node's requests that wait for a place"`
	WaitMs    float64 `json:"waitMs" doc:"how long the oldest of them has waited, in milliseconds"`
	Size      int     `json:"size" doc:"maximum number of requests that wait"`
	Scope     string  `json:"scope" doc:"node, or cluster if the limits and the order hold for all nodes together"`
	Elsewhere int     `json:"elsewhere,omitempty" doc:"requests that wait on other nodes; only known while this node has requests for the cluster"`
	Owner     string  `json:"owner,omitempty" doc:"the node that counts the places of all nodes; absent if there is none"`
	Alone     bool    `json:"alone,omitempty" doc:"no owner serves this node, so it uses its share of the limits"`
}

// Status returns the current state. It returns nil for a nil Queue.
func (q *Queue) Status() *Status {
	if q == nil {
		return nil
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.route() // an idle queue has not noticed changes of the nodes
	s := &Status{Waiting: q.ledger.waiting.Len(), Size: q.settings.Size, Scope: "node", Owner: q.owner.Name}
	s.Alone = q.probe != nil || q.owner.ID == "" && q.view.gateways() > 1
	if q.settings.Shared {
		s.Scope = "cluster"
	}
	if q.link != nil && !s.Alone {
		s.Elsewhere = q.elsewhere
	}
	if oldest := q.ledger.waiting.Front(); oldest != nil {
		s.WaitMs = float64(time.Since(oldest.Value.(*entry).since).Microseconds()) / 1000
	}
	return s
}
