package agenttest_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"grapevine/internal/base/sleep"
	"grapevine/internal/feature/queue"
)

const (
	// seedPlaces is the limit of a queue that all nodes share, and queueingNodes the number of nodes with requests for it.
	seedPlaces    = 2
	queueingNodes = 4
	// longestHold is shorter than the time after which an owner takes back the places of a silent node, and than the pause
	// of a new owner. So no owner may ever lend more than the limit.
	longestHold = 1500 * time.Millisecond
	// exactAfter is how long the cluster must have been without faults before the limit must be exact.
	exactAfter = time.Minute
)

var seedNeed = queue.Need{Destinations: []queue.Destination{queue.DestinationAt("backend")}}

// seedQueue is what the requests in the shared queue have seen. It is safe for concurrent use.
type seedQueue struct {
	mu      sync.Mutex
	held    map[string]int // by the one who has granted the places: an owner, or a node without one
	total   int
	problem string
	ended   bool
}

func (n *seedNode) queue() *queue.Queue {
	q := n.Gateway.Queues().Open("seed", "seed")
	q.Configure(queue.Settings{MaxConnections: seedPlaces, Size: 100, Timeout: time.Minute, Shared: true})
	return q
}

// sendToQueue lets a node send requests, two at a time, until it ends.
func (r *seedRun) sendToQueue(n *seedNode) {
	if n.index >= queueingNodes {
		return
	}
	ctx, q, name := n.admin.ctx, n.queue(), n.Name
	for range 2 {
		random := rand.New(rand.NewPCG(r.random.Uint64(), 70))
		n.admin.calls.Go(func() {
			for ctx.Err() == nil && r.queue.request(ctx, q, name, longestHold/2+time.Duration(random.Int64N(int64(longestHold/2)))) {
			}
		})
	}
}

// request waits for a place and holds it. It returns false if no more requests are wanted.
func (s *seedQueue) request(ctx context.Context, q *queue.Queue, node string, hold time.Duration) bool {
	ticket := q.Enter()
	defer ticket.Close()
	err := ticket.Wait(ctx, func() queue.Need { return seedNeed })
	if err != nil {
		if ctx.Err() == nil {
			s.change(func() { s.problem = fmt.Sprintf("a request of %s has failed: %v", node, err) })
		}
		return false
	}
	grantor := node + " alone"
	if status := q.Status(); !status.Alone && status.Owner != "" {
		grantor = "the owner " + status.Owner
	}
	count := func(n int) (ended bool) {
		return s.change(func() {
			s.held[grantor] += n
			s.total += n
			if s.held[grantor] > seedPlaces {
				s.problem = fmt.Sprintf("%s has granted too many places: %v", grantor, s.held)
			}
		})
	}
	count(1)
	sleep.For(ctx, hold)
	return !count(-1)
}

func (s *seedQueue) change(do func()) (ended bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.held == nil {
		s.held = map[string]int{}
	}
	do()
	return s.ended
}

// checkQueue checks the places at every moment.
func (r *seedRun) checkQueue() {
	var problem string
	r.queue.change(func() {
		problem = r.queue.problem
		if r.queue.total > seedPlaces && len(r.faults) == 0 && time.Since(r.changed) > exactAfter {
			problem = fmt.Sprintf("the limit is not exact without faults: %v", r.queue.held)
		}
	})
	if problem != "" {
		r.violated(placesAreCounted, "%s", problem)
	}
}

// checkPlacesReturned ends the requests. The last node must then get all places, and no more.
func (r *seedRun) checkPlacesReturned() {
	r.pause(exactAfter + 5*time.Second - time.Since(r.changed))
	r.queue.change(func() { r.queue.ended = true })
	r.pause(2 * queueingNodes * longestHold)
	q := r.nodes[len(r.nodes)-1].queue()
	for i := range seedPlaces + 1 {
		ticket := q.Enter()
		defer ticket.Close()
		ctx, cancel := context.WithTimeout(r.t.Context(), 10*time.Second)
		err := ticket.Wait(ctx, func() queue.Need { return seedNeed })
		cancel()
		if (err == nil) != (i < seedPlaces) {
			r.violated(placesAreCounted, "request %d for %d places ends with %v; the queue is %+v", i+1, seedPlaces, err, q.Status())
		}
	}
}
