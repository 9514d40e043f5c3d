package upstream

import (
	"context"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/gateway/limit"
	"grapevine/gateway/upstream/health"
	"grapevine/internal/base/clock"
)

// connector opens the connections to an address, without any handshake, and records whether the address responds. A tunnel
// has the zero value, which is never silent.
type connector struct {
	connect   health.Dial
	ahead     limit.Gate  // counts the calls of dialAhead
	verifying atomic.Bool // a dial of Destination.verify is in progress

	// mu guards the fields below.
	mu        sync.Mutex
	openedAt  time.Duration // clock.Elapsed when the last connection opened
	pending   bool          // a dial has begun since then
	predialed []net.Conn    // from dialAhead
}

// dial returns a connection from dialAhead, or opens one.
func (c *connector) dial(ctx context.Context) (net.Conn, error) {
	if conn := c.takePredialed(func(net.Conn) bool { return true }); conn != nil {
		return conn, nil
	}
	return c.open(ctx)
}

func (c *connector) open(ctx context.Context) (net.Conn, error) {
	c.mu.Lock()
	c.pending = true
	c.mu.Unlock()
	conn, err := c.connect(ctx)
	if err != nil {
		if deadline, ok := ctx.Deadline(); ok && time.Until(deadline) <= 0 {
			<-ctx.Done() // callers recognize a timeout by ctx, but package net may notice it first
		}
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.openedAt, c.pending = clock.Elapsed(), false
	return conn, nil
}

// isSilent reports whether the address was dialed, and no connection has opened after a value of clock.Elapsed.
func (c *connector) isSilent(since time.Duration) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.pending && (c.openedAt == 0 || c.openedAt < since)
}

// maxDialsAhead limits the additional descriptors for an address when all hosts vanish at once.
const maxDialsAhead = 256

// dialAhead opens a connection for the next call of dial, and reports whether the address can be reached.
func (c *connector) dialAhead(ctx context.Context) bool {
	if c.connect == nil {
		return true
	}
	if !c.ahead.Enter(maxDialsAhead) {
		return false
	}
	defer c.ahead.Leave()
	conn, err := c.open(ctx)
	if err != nil {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.predialed = append(c.predialed, conn)
	time.AfterFunc(exchange.SafeIdle, func() { // the request may have ended, or found an idle connection
		if c.takePredialed(func(each net.Conn) bool { return each == conn }) != nil {
			conn.Close()
		}
	})
	return true
}

// takePredialed removes and returns the oldest predialed connection that is wanted, or nil.
func (c *connector) takePredialed(wanted func(net.Conn) bool) net.Conn {
	c.mu.Lock()
	defer c.mu.Unlock()
	i := slices.IndexFunc(c.predialed, wanted)
	if i < 0 {
		return nil
	}
	conn := c.predialed[i]
	c.predialed = slices.Delete(c.predialed, i, i+1)
	return conn
}
