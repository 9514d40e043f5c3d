package announce

import (
	"net"
	"runtime"
	"sync"
	"time"
)

const (
	// maxGathered is how many bytes may wait for a write.
	maxGathered = 64 << 10
	// lastWriteTimeout limits the write of what is left when a connection is closed.
	lastWriteTimeout = 5 * time.Second
)

// gatheringConn sends the frames of several responses together. The HTTP/2 server of net/http would send nearly each
// frame in a packet of its own, which costs the service and the gateway more than the requests themselves.
type gatheringConn struct {
	net.Conn

	mu       sync.Mutex // guards the fields below
	written  sync.Cond
	pending  []byte
	reusable []byte
	writing  bool  // flush is running
	err      error // of an earlier write
}

func newGatheringConn(conn net.Conn) *gatheringConn {
	c := &gatheringConn{Conn: conn}
	c.written.L = &c.mu
	return c
}

// Write returns before p has been sent. A later call returns the error.
func (c *gatheringConn) Write(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.err == nil && len(c.pending) >= maxGathered {
		c.written.Wait()
	}
	if c.err != nil {
		return 0, c.err
	}
	if c.pending = append(c.pending, p...); !c.writing {
		c.writing = true
		go c.flush()
	}
	return len(p), nil
}

// flush writes until nothing is pending. It waits for no timer, only for the goroutines that are ready to run.
func (c *gatheringConn) flush() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.err == nil && len(c.pending) > 0 {
		for before := 0; before < len(c.pending) && len(c.pending) < maxGathered/4; {
			before = len(c.pending)
			c.mu.Unlock()
			runtime.Gosched()
			c.mu.Lock()
		}
		out := c.pending
		c.pending = c.reusable[:0]
		c.mu.Unlock()
		_, err := c.Conn.Write(out)
		c.mu.Lock()
		c.reusable, c.err = out, err
		c.written.Broadcast()
	}
	c.writing = false
}

// Close sends what is pending first.
func (c *gatheringConn) Close() error {
	_ = c.SetWriteDeadline(time.Now().Add(lastWriteTimeout)) // fails only if the connection is closed
	c.mu.Lock()
	for c.writing {
		c.written.Wait()
	}
	c.mu.Unlock()
	return c.Conn.Close()
}
