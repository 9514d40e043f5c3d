package upstream

import (
	"context"
	"sync"
	"time"
)

// After a maintenance, only a few of the requests that have waited are sent at a time. So the backend sets the pace.

const (
	// releasedAtOnce is that number for all gateways together. It leaves half of a backlog of 128, the smallest in common
	// use, to new requests.
	releasedAtOnce = 64
	// maxTurn is how long a request without a response keeps others waiting. It may be a long poll.
	maxTurn = 2 * time.Second
)

// release has an element for each turn.
type release chan struct{}

// turn is the permission to send a request that has waited. Its methods accept nil.
type turn struct {
	leave func()
	timer *time.Timer
}

// releaseShare returns this node's number of turns. It stays below the cluster's limits, which would refuse requests.
func (c *Cluster) releaseShare() int {
	share := releasedAtOnce
	if peers := c.registry.o.Peers; peers != nil {
		_, living, _ := peers.Gateways()
		share /= max(len(living), 1)
	}
	for _, limit := range [...]int{c.Planned.Policy.MaxConcurrent, c.Planned.Policy.MaxConnections} {
		if limit > 0 {
			share = min(share, limit/2)
		}
	}
	return max(share, 1)
}

// awaitReleaseTurn returns nil if limit comes first, or ctx ends. The request is then sent without a turn: the limits
// of the requests are as far apart as their arrivals were.
func (c *Cluster) awaitReleaseTurn(ctx context.Context, limit time.Time) *turn {
	if old := c.state.released.Load(); old == nil || len(*old) == 0 {
		if share := c.releaseShare(); old == nil || cap(*old) != share {
			c.state.released.CompareAndSwap(old, new(make(release, share)))
		}
	}
	turns := *c.state.released.Load()
	select {
	case turns <- struct{}{}:
		leave := sync.OnceFunc(func() { <-turns })
		return &turn{leave, time.AfterFunc(maxTurn, leave)}
	case <-time.After(time.Until(limit)):
	case <-ctx.Done():
	}
	return nil
}

// extend keeps the turn of a request that has reached no destination. Otherwise all would reach a new instance at once.
func (t *turn) extend() {
	if t != nil {
		t.timer.Reset(maxTurn)
	}
}

func (t *turn) end() {
	if t != nil {
		t.timer.Stop()
		t.leave()
	}
}
