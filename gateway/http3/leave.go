package http3

import (
	"context"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/internal/base/clock"
	"grapevine/internal/base/sleep"
)

// Closing a QUIC connection discards the data that is not acknowledged, and also the data that the client's program has
// not read yet. Neither is known to the server. So it leaves the closing to the client, within these limits.
const (
	// keepForReading is how long a connection is kept after a response.
	keepForReading = 30 * time.Second
	// keepForEnd is the same after a subscription or a refusal, where nothing is lost if the client misses the end.
	keepForEnd = 2 * time.Second
	// goneAfter is how long a client may answer no packets before it counts as gone.
	goneAfter = 10 * time.Second

	// checkEvery is the interval at which a connection that is shutting down is checked.
	checkEvery = 500 * time.Millisecond
	// probePackets is how many packets quic-go sends when an acknowledgement is overdue (RFC 9002 §6.2.4). A single packet
	// without an answer can be an acknowledgement itself.
	probePackets = 2
)

func (c *conn) endRequest() {
	c.ended.Store(int64(clock.Elapsed()))
	c.busy.Add(-1)
}

// Finished implements exchange.Hook.
func (c *conn) Finished(x *exchange.Exchange, _ error) {
	if !x.IsSubscription() {
		c.answered.Store(int64(clock.Elapsed()))
	}
}

// isWithin reports whether less than d has passed since a value of clock.Elapsed, which is 0 for never.
func isWithin(d time.Duration, at int64) bool {
	return at != 0 && clock.Elapsed()-time.Duration(at) < d
}

// leave tells the client to send no more requests. It closes the connection when the client has had time to read all
// responses, or when ctx ends. Most clients close it earlier.
func (c *conn) leave(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		defer cancel()
		c.awaitDelivery(ctx)
	}()
	_ = c.server.Shutdown(ctx) // the only possible error is ctx.Err()
}

// awaitDelivery returns after two consecutive checks that find no reason to keep the connection.
func (c *conn) awaitDelivery(ctx context.Context) {
	before := c.stats()
	var unanswered uint64
	heard := time.Now()
	for quiet := 0; quiet < 2 && sleep.For(ctx, checkEvery); {
		now := c.stats()
		unanswered += now.PacketsSent - before.PacketsSent
		if now.PacketsReceived > before.PacketsReceived {
			unanswered = 0
		}
		if unanswered == 0 {
			heard = time.Now()
		}
		before = now
		gone := unanswered >= probePackets && time.Since(heard) >= goneAfter
		reads := isWithin(keepForReading, c.answered.Load()) || isWithin(keepForEnd, c.ended.Load())
		if c.busy.Load() > 0 || (reads && !gone) {
			quiet = 0
		} else {
			quiet++
		}
	}
}
