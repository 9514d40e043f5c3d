package http1

import (
	"context"
	"runtime"
	"sync/atomic"
	"time"

	"grapevine/gateway/exchange"
)

// handshakes limits the TLS connections that are being opened to a destination. Thousands at once would share the processors,
// and all reach their timeout together.
type handshakes struct {
	turns     chan struct{}
	succeeded atomic.Pointer[time.Time] // when the last one did; never nil
}

func newHandshakes() *handshakes {
	const perProcessor = 256
	h := &handshakes{turns: make(chan struct{}, perProcessor*runtime.GOMAXPROCS(0))}
	h.succeeded.Store(new(time.Time))
	return h
}

// await waits for a turn, and returns the time that is left for connecting. Waiting counts towards b.Connect only since
// another request has last got a connection. Unless there is an error, the caller must call end.
func (h *handshakes) await(ctx context.Context, b exchange.Bounds) (time.Duration, error) {
	began := time.Now()
	left := func() time.Duration {
		waited := time.Since(began)
		return min(b.Connect-min(waited, time.Since(*h.succeeded.Load())), max(b.Connect, b.Timeout)-waited)
	}
	for left() > 0 {
		select {
		case h.turns <- struct{}{}:
			return left(), nil
		case <-ctx.Done():
			return 0, ctx.Err()
		case <-time.After(left()):
		}
	}
	return 0, exchange.ErrTimeout
}

func (h *handshakes) end(connected bool) {
	if connected {
		h.succeeded.Store(new(time.Now()))
	}
	<-h.turns
}
