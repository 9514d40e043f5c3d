package mirror

import (
	"context"
	"sync"
)

// Copies runs the goroutines that send the copies of all routes.
type Copies struct {
	ctx  context.Context // Close cancels it, which ends the copies in flight
	stop context.CancelFunc
	all  sync.WaitGroup

	// mu guards closed, so that no goroutine starts while Close waits for the goroutines to end.
	mu     sync.Mutex
	closed bool
}

// NewCopies returns a new Copies. The caller must call Close to end its goroutines.
func NewCopies() *Copies {
	c := new(Copies)
	c.ctx, c.stop = context.WithCancel(context.Background())
	return c
}

// start calls send in a new goroutine. It returns false after Close.
func (c *Copies) start(send func()) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.closed {
		c.all.Go(send)
	}
	return !c.closed
}

// Close ends all copies in flight, and returns when their goroutines have ended. No copies are sent after that.
func (c *Copies) Close() {
	c.mu.Lock()
	c.closed = true
	c.mu.Unlock()
	c.stop()
	c.all.Wait()
}
