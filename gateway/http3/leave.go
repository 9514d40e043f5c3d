package http3

import (
	"context"
	"time"

	"grapevine/internal/base/sleep"
)

const (
	// checkEvery is the interval at which a connection that is shutting down is checked.
	checkEvery = 500 * time.Millisecond
	// maxDelivery is how long after the last request a connection is kept for responses that are still on their way.
	maxDelivery = 10 * time.Second
	// probePackets is how many packets quic-go sends when an acknowledgement is overdue (RFC 9002 §6.2.4). A single packet
	// without an answer can be an acknowledgement itself.
	probePackets = 2
)

var epoch = time.Now()

func (c *conn) endRequest() {
	c.ended.Store(int64(time.Since(epoch)))
	c.busy.Add(-1)
}

// leave tells the client to send no more requests. It closes the connection when all responses have arrived, or when ctx
// ends. Clients may close it earlier.
func (c *conn) leave(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		defer cancel()
		c.awaitDelivery(ctx)
	}()
	_ = c.server.Shutdown(ctx) // the only possible error is ctx.Err()
}

// awaitDelivery returns after two consecutive checks that find no request in progress and no response on its way. Closing
// a QUIC connection discards the data that is not acknowledged, and quic-go doesn't report whether there is any. So the
// counts of packets must show it: either packets flow, or the server's probes get no answer.
func (c *conn) awaitDelivery(ctx context.Context) {
	before, unanswered := c.stats(), uint64(0)
	for quiet := 0; quiet < 2 && sleep.For(ctx, checkEvery); {
		now := c.stats()
		sent := now.PacketsSent - before.PacketsSent
		unanswered += sent
		if now.PacketsReceived > before.PacketsReceived {
			unanswered = 0
		}
		before = now
		busy, ended := c.busy.Load() > 0, time.Duration(c.ended.Load())
		recent := ended != 0 && time.Since(epoch)-ended < maxDelivery
		if busy || recent && (sent > 0 || unanswered >= probePackets) {
			quiet = 0
		} else {
			quiet++
		}
	}
}
