package sleep

import (
	"context"
	"math/rand/v2"
	"time"
)

// Backoff computes growing pauses between attempts. Both limits must be set.
type Backoff struct {
	Least, Most time.Duration
	last        time.Duration
}

// Next returns the next pause. It doubles each time, up to Most, and is then shortened by a random part of up to
// a third, so that nodes that lost the same peer don't retry at the same time.
func (b *Backoff) Next() time.Duration {
	b.last = min(max(2*b.last, b.Least), b.Most)
	return time.Duration(float64(b.last) * (1 - rand.Float64()/3))
}

// Reset makes the next pause the shortest one.
func (b *Backoff) Reset() { b.last = 0 }

// Wait sleeps for the next pause. If ctx is done first, Wait returns the error of ctx.
func (b *Backoff) Wait(ctx context.Context) error {
	For(ctx, b.Next())
	return ctx.Err()
}
