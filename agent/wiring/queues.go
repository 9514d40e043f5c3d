package wiring

import (
	"context"
	"io"
	"time"

	"grapevine/agent/service"
	"grapevine/agent/service/gatewaynode"
	"grapevine/gateway/upstream/queue"
	"grapevine/internal/base/peer"
	"grapevine/internal/base/sleep"
	"grapevine/internal/base/xslices"
)

// This file connects the queues of a node to the other nodes of its cluster.

// Read-only edges take slots, but own no queue.
var queueStream = peer.NewStream("/node/queues").FromReadOnly()

// queueRecheck is the time between two looks at the nodes while some are absent. That can change
// without a signal.
const queueRecheck = time.Second

// queueService returns the service. A node without a gateway has no queues, but owns queues for other nodes.
func queueService(n *gatewaynode.Node) service.Service {
	if n.Peers == nil {
		return service.Service{}
	}
	queues := queue.NewSet(n.Logger)
	if n.Gateway != nil {
		queues = n.Gateway.Queues()
	}
	queues.Connect(func(ctx context.Context, node string) (io.ReadWriteCloser, error) {
		return queueStream.Open(ctx, n.Peers, node)
	})
	queueStream.Serve(n.Router, queues.Serve)
	facts := n.Store.NodesChanged()
	changed, unsettled := updateQueueOwners(n, queues)
	return service.Service{Run: func(ctx context.Context) error {
		defer queues.Close()
		for ctx.Err() == nil {
			var again <-chan time.Time
			if unsettled {
				again = sleep.After(queueRecheck)
			}
			select {
			case <-changed:
			case <-facts:
			case <-again:
			case <-ctx.Done():
			}
			facts = n.Store.NodesChanged()
			changed, unsettled = updateQueueOwners(n, queues)
		}
		return nil
	}}
}

// updateQueueOwners tells the queues about the nodes. changed is closed when they may have changed.
func updateQueueOwners(n *gatewaynode.Node, queues *queue.Set) (changed <-chan struct{}, unsettled bool) {
	gateways, changed := n.Peers.Gateways()
	absent, cutOff := n.Peers.Absent()
	unsettled = len(absent) > 0 || cutOff
	v := queue.View{Self: n.ID, Gateways: len(gateways) + len(absent)}
	for m := range n.Peers.Members() {
		if !m.Alive || m.ReadOnly || cutOff {
			continue
		}
		v.Owners = append(v.Owners, queue.Node{ID: m.ID, Name: m.Name, Region: m.Region})
	}
	v.Owners = withoutDrained(n, v.Owners)
	xslices.SortBy(v.Owners, func(n queue.Node) string { return n.ID })
	queues.SetView(v)
	return changed, unsettled
}

// withoutDrained leaves out the drained owners, unless none would remain.
func withoutDrained(n *gatewaynode.Node, owners []queue.Node) []queue.Node {
	staying := xslices.Without(owners, func(owner queue.Node) bool { return n.IsDrained(owner.ID) })
	if len(staying) == 0 {
		return owners
	}
	return staying
}
