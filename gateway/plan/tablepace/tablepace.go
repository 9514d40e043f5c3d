// Package tablepace has the minimum time between two route tables, and lets tests turn it off.
package tablepace

import (
	"context"
	"time"
)

// interval lets a burst of changes cause only a few tables. The first change after a quiet period takes effect at once.
const interval = 20 * time.Millisecond

type offKey struct{}

// Off returns a context with which Gateway.Run builds each table at once.
//
//unused:keep package gatewaytest needs it
func Off(ctx context.Context) context.Context { return context.WithValue(ctx, offKey{}, true) }

// Interval returns the minimum time between two tables of a gateway that runs with ctx.
func Interval(ctx context.Context) time.Duration {
	if ctx.Value(offKey{}) != nil {
		return 0
	}
	return interval
}
