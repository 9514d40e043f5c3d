// Package tailservice collects the live requests and recent failures of all nodes, and offers them in the API.
package tailservice

import (
	"context"

	"grapevine/agent/service"
	"grapevine/gateway/telemetry/tail"
	"grapevine/internal/base/peer"
)

var call = peer.Post[tail.Request, tail.Batch]("/node/tail").ToReadOnly()

// Gateway is the part of this node's gateway that the service needs.
type Gateway interface {
	Tail(tail.Request) (tail.Batch, error)
}

// New returns the collector of a node. g is nil if it runs no gateway. The collector does nothing until somebody asks.
func New(n *service.Node, g Gateway) *tail.Collector {
	answer := func(_ context.Context, r tail.Request) (tail.Batch, error) {
		if g == nil {
			return tail.Batch{}, nil
		}
		return g.Tail(r)
	}
	call.Serve(n.Router, answer)
	return &tail.Collector{Ask: func(ctx context.Context, node string, r tail.Request) (tail.Batch, error) {
		if n.Peers == nil || node == n.ID {
			return answer(ctx, r)
		}
		return call.Ask(ctx, n.Peers, node, r)
	}}
}
