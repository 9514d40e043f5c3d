package peer

import (
	"context"
	"sync"
)

// Senders runs one goroutine for each live node, so that a node that hangs delays no other. T is the state of one. The zero value
// is ready for use. The caller must not use it concurrently with Update.
type Senders[T any] struct {
	// Of has the states by the id of their node. It is read-only.
	Of      map[string]*T
	stop    map[string]context.CancelFunc
	running sync.WaitGroup
}

// Update starts send for each new node, with the state that create returns. It cancels the context of the senders whose node is
// no longer among nodes.
func (s *Senders[T]) Update(ctx context.Context, nodes []string, create func(node string) *T, send func(ctx context.Context, node string, state *T)) {
	before, stop := s.Of, s.stop
	s.Of, s.stop = make(map[string]*T, len(nodes)), make(map[string]context.CancelFunc, len(nodes))
	for _, node := range nodes {
		if before[node] != nil {
			s.Of[node], s.stop[node] = before[node], stop[node]
		} else if s.Of[node] == nil {
			sending, cancel := context.WithCancel(ctx)
			state := create(node)
			s.Of[node], s.stop[node] = state, cancel
			s.running.Go(func() { send(sending, node, state) })
		}
	}
	for node, cancel := range stop {
		if s.Of[node] == nil {
			cancel()
		}
	}
}

// Wait returns when all senders have returned.
func (s *Senders[T]) Wait() { s.running.Wait() }
