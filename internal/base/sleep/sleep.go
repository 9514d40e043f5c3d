// Package sleep waits for a time, a condition or a turn, and ends early when a context is done.
package sleep

import (
	"context"
	"time"
)

// For sleeps for d. It returns false if ctx is done first.
func For(ctx context.Context, d time.Duration) bool {
	return On(ctx, time.After(d))
}

// Until waits until holds returns true, and then returns nil. Before each check, it calls changed, which returns a
// channel. The next check is made when this channel is closed. If ctx is done first, Until returns the error of ctx.
func Until(ctx context.Context, changed func() <-chan struct{}, holds func() bool) error {
	for {
		next := changed()
		if holds() {
			return nil
		}
		if !On(ctx, next) {
			return ctx.Err()
		}
	}
}

// On waits to receive from c. It returns false if ctx ends first.
func On[T any](ctx context.Context, c <-chan T) bool {
	select {
	case <-c:
		return true
	case <-ctx.Done():
		return false
	}
}
