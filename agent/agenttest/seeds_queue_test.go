package agenttest_test

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"grapevine/gateway/upstream/queue"
	"grapevine/internal/base/sleep"
)

const (
	// seedPlaces is the limit of a queue that all nodes share, and queueingNodes the number of nodes with requests for it.
	seedPlaces    = 2
	queueingNodes = 4
	// longestHold is shorter than the pause of a new owner, so that the places of a dead node are free when that ends.
	longestHold = 1500 * time.Millisecond
	// exactAfter is how long the cluster must have been without faults before the limit must be exact.
	exactAfter = time.Minute
)

var seedNeed = queue.Need{Destinations: []queue.Destination{queue.DestinationAt("backend")}}

// seedQueue is what the requests in the shared queue have seen. It is safe for concurrent use.
type seedQueue struct {
	mu   sync.Mutex
	held []*seedPlace
	// soundSince says since when a node and an owner, by their names, have had a working link without added delay.
	soundSince map[[2]string]time.Time
	problem    string
	ended      bool
}

// seedPlace is a request at the backend.
type seedPlace struct {
	queue *queue.Queue
	node  string
	owner string // that counts it; empty if the node has used its share, or has turned to another owner since
}

func (p *seedPlace) String() string { return p.node + " from " + cmp.Or(p.owner, "no owner") }

func servingOwner(q *queue.Queue) string {
	if s := q.Status(); !s.Alone {
		return s.Owner
	}
	return ""
}

// noteLinks must be called after each change of the network.
func (r *seedRun) noteLinks() {
	r.queue.change(func() {
		sound := map[[2]string]time.Time{}
		for _, a := range r.nodes[:min(len(r.nodes), queueingNodes)] {
			for _, b := range r.nodes {
				pair, slow := [2]string{a.Name, b.Name}, r.model.hosts[a].bitsPerSecond+r.model.hosts[b].bitsPerSecond > 0
				sound[pair] = heldSince(r.queue.soundSince[pair], r.model.works(a, b) && !slow)
			}
		}
		r.queue.soundSince = sound
	})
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
	request := q.Enter()
	defer request.Close()
	err := request.Wait(ctx, func() queue.Need { return seedNeed })
	if err != nil {
		if ctx.Err() == nil {
			s.change(func() { s.problem = fmt.Sprintf("a request of %s has failed: %v", node, err) })
		}
		return false
	}
	place := &seedPlace{q, node, servingOwner(q)}
	s.change(func() { s.take(place) })
	sleep.For(ctx, hold)
	return !s.change(func() { s.held = slices.DeleteFunc(s.held, func(p *seedPlace) bool { return p == place }) })
}

// take checks that the owner has not lent more than the limit to the nodes that reach it. s.mu is held.
func (s *seedQueue) take(place *seedPlace) {
	s.held = append(s.held, place)
	var owned, sameOwner, lent int
	for _, p := range s.held {
		if p.owner != servingOwner(p.queue) {
			p.owner = ""
		}
		if p.owner == "" {
			continue
		}
		owned++
		if p.owner != place.owner {
			continue
		}
		sameOwner++
		if since := s.soundSince[[2]string{p.node, p.owner}]; !since.IsZero() && time.Since(since) > stableAfter {
			lent++
		}
	}
	switch {
	case len(s.held) <= seedPlaces:
	case placeHasNoOwner.If(owned <= seedPlaces || place.owner == ""):
	case ownersDiffer.If(sameOwner <= seedPlaces):
	case ownerWasUnreachable.If(lent <= seedPlaces):
	default:
		s.problem = fmt.Sprintf("an owner has lent too many places at %s: %v", time.Now().UTC().Format("15:04:05.000"), s.held)
	}
}

func (s *seedQueue) change(do func()) (ended bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	do()
	return s.ended
}

// checkQueue checks the places at every moment.
func (r *seedRun) checkQueue() {
	var problem string
	r.queue.change(func() {
		problem = r.queue.problem
		if len(r.queue.held) > seedPlaces && len(r.faults) == 0 && time.Since(r.changed) > exactAfter {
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
		request := q.Enter()
		defer request.Close()
		ctx, cancel := context.WithTimeout(r.t.Context(), 10*time.Second)
		err := request.Wait(ctx, func() queue.Need { return seedNeed })
		cancel()
		if (err == nil) != (i < seedPlaces) {
			r.violated(placesAreCounted, "request %d for %d places ends with %v; the queue is %+v", i+1, seedPlaces, err, q.Status())
		}
	}
}
