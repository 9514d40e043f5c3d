package plan

import (
	"context"
	"time"
)

// This file has the minimum time between two route tables, and lets tests turn it off.

// pacingInterval lets a burst of changes cause only a few tables. The first change after a quiet period takes effect at once.
const pacingInterval = 20 * time.Millisecond

type noPacingKey struct{}

// WithoutPacing returns a context with which Gateway.Run builds each table at once.
//
//unused:keep package gatewaytest needs it
func WithoutPacing(ctx context.Context) context.Context {
	return context.WithValue(ctx, noPacingKey{}, true)
}

// PacingInterval returns the minimum time between two tables of a gateway that runs with ctx.
func PacingInterval(ctx context.Context) time.Duration {
	if ctx.Value(noPacingKey{}) != nil {
		return 0
	}
	return pacingInterval
}
