package queue

import (
	"context"
	"io"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
)

// Dial opens a stream to Set.Serve of the node with an id.
type Dial func(ctx context.Context, node string) (io.ReadWriteCloser, error)

// Set is the queues of one node, and the slots that it owns. It has no goroutines until a shared queue has a request.
type Set struct {
	logger  *slog.Logger
	metrics *metrics
	owner   owner
	lastID  atomic.Uint64        // of requests
	view    atomic.Pointer[View] // nil while the node is in no cluster
	sent    atomic.Uint64        // messages to other nodes and to this one

	ctx     context.Context
	stop    context.CancelFunc
	running sync.WaitGroup

	// mu guards the fields below.
	mu     sync.Mutex
	dial   Dial
	queues map[string]*Queue
	links  map[string]*link // by the id of the owner
}

// NewSet returns a set without queues. Until SetView is called, all of them count only this node's requests.
func NewSet(logger *slog.Logger) *Set {
	s := &Set{logger: logger, metrics: newMetrics(), queues: map[string]*Queue{}, links: map[string]*link{}}
	s.ctx, s.stop = context.WithCancel(context.Background())
	s.owner.init(&s.sent)
	return s
}

// Open returns the queue of a cluster, which must be configured. label is the cluster's label in metrics.
func (s *Set) Open(cluster, label string) *Queue {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.queues[cluster] == nil {
		s.queues[cluster] = &Queue{set: s, name: cluster, requests: map[uint64]*Request{}, metrics: series{all: s.metrics, label: label}}
	}
	return s.queues[cluster]
}

// Drop forgets a queue, which may be nil. Its requests remain valid.
func (s *Set) Drop(q *Queue) {
	if q == nil {
		return
	}
	s.mu.Lock()
	delete(s.queues, q.name)
	s.mu.Unlock()
	q.mu.Lock()
	defer q.mu.Unlock()
	q.metrics.drop(q.name)
}

func (s *Set) all() []*Queue {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Values(s.queues))
}

// Changed calls Queue.Changed for all queues.
func (s *Set) Changed() {
	for _, q := range s.all() {
		q.Changed()
	}
}

// Statuses returns the state of each queue, by the id of its cluster.
func (s *Set) Statuses() map[string]*Status {
	statuses := map[string]*Status{}
	for _, q := range s.all() {
		statuses[q.name] = q.Status()
	}
	return statuses
}

// Connect sets the way to other nodes. Call it before SetView.
func (s *Set) Connect(dial Dial) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dial = dial
}

// SetView tells the set about the nodes. Calls must not overlap.
func (s *Set) SetView(v View) {
	if old := s.view.Load(); old != nil && old.Gateways == v.Gateways && slices.Equal(old.Owners, v.Owners) {
		return
	}
	s.view.Store(&v)
	s.owner.setView(&v)
	s.reroute()
}

func (s *Set) reroute() {
	for _, q := range s.all() {
		q.mu.Lock()
		if len(q.requests) > 0 {
			q.route()
		}
		q.mu.Unlock()
	}
}

// Serve grants places to the node at the other end of a stream, until that ends or the set is closed. It closes the stream.
func (s *Set) Serve(stream io.ReadWriteCloser) { s.owner.serve(s.ctx, stream) }

// Close ends all streams, and waits for the goroutines of the set. Each queue then uses its share of the limits.
func (s *Set) Close() {
	s.mu.Lock()
	s.stop()
	s.mu.Unlock()
	s.running.Wait()
	s.owner.close()
	s.reroute()
}

// linkTo returns the link to an owner, which stays open for at least idleAfter. It returns nil after Close.
func (s *Set) linkTo(node string) *link {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ctx.Err() != nil {
		return nil
	}
	l := s.links[node]
	if l == nil {
		l = newLink(s, node)
		s.links[node] = l
		s.running.Go(func() { l.run(s.ctx) })
	}
	l.touch()
	return l
}

// retire removes a link if it has been idle for long, and reports whether it did.
func (s *Set) retire(l *link) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !l.isIdle() {
		return false
	}
	delete(s.links, l.node)
	return true
}

// open opens a stream to an owner. This node is reached in the same way as others, but in memory.
func (s *Set) open(ctx context.Context, node string) (io.ReadWriteCloser, error) {
	if node != s.view.Load().Self {
		return s.dial(ctx, node)
	}
	near, far := net.Pipe()
	s.running.Go(func() { s.Serve(far) })
	return near, nil
}
