// Package watches owns the goroutines of a source that has one for each watch.
package watches

import (
	"context"
	"sync"
)

// Group is a set of watches. It is safe for concurrent use.
type Group struct {
	ctx     context.Context
	cancel  context.CancelFunc
	mu      sync.Mutex // orders additions to running before Close waits for it
	running sync.WaitGroup
}

// NewGroup returns an empty group.
func NewGroup() *Group {
	g := &Group{}
	g.ctx, g.cancel = context.WithCancel(context.Background())
	return g
}

// Go runs watch in a goroutine, unless the group is closed. stop cancels its context, and waits until it has returned.
func (g *Group) Go(watch func(context.Context)) (stop func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.ctx.Err() != nil {
		return func() {}
	}
	ctx, cancel := context.WithCancel(g.ctx)
	done := make(chan struct{})
	g.running.Go(func() {
		defer close(done)
		watch(ctx)
	})
	return func() { cancel(); <-done }
}

// Close stops all watches.
func (g *Group) Close() {
	g.mu.Lock()
	g.cancel()
	g.mu.Unlock()
	g.running.Wait()
}

// Slots limits how many watches do something at the same time. Its capacity is the limit.
type Slots chan struct{}

// Take waits for a free slot. It fails only if ctx is done.
func (s Slots) Take(ctx context.Context) error {
	select {
	case s <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// TryTake takes a slot if one is free.
func (s Slots) TryTake() bool {
	select {
	case s <- struct{}{}:
		return true
	default:
		return false
	}
}

// Release frees a slot that the caller has taken.
func (s Slots) Release() { <-s }
