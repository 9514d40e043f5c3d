// Package queueservice connects the queues of a node to the other nodes of its cluster.
package queueservice

import (
	"cmp"
	"context"
	"io"
	"slices"
	"time"

	"grapevine/internal/feature/queue"
	"grapevine/internal/peer"
	"grapevine/internal/service"
)

// Nodes serve this stream from feature level 3. Read-only edges borrow places, but own none.
var stream = peer.NewStream("/node/queues").FromReadOnly()

// recheck is the time between two looks at the nodes while some are absent. Whether they are the majority can change
// without a signal.
const recheck = time.Second

// New returns the service. A node without a gateway has no queues, but owns those of others.
func New(n *service.Node) service.Service {
	if n.Peers == nil {
		return service.Service{}
	}
	queues := queue.NewSet(n.Logger)
	if n.Gateway != nil {
		queues = n.Gateway.Queues()
	}
	queues.Connect(func(ctx context.Context, node string) (io.ReadWriteCloser, error) {
		return stream.Open(ctx, n.Peers, node)
	})
	stream.Serve(n.Router, queues.Serve)
	changed, absent := look(n, queues)
	return service.Service{Run: func(ctx context.Context) error {
		defer queues.Close()
		for ctx.Err() == nil {
			var again <-chan time.Time
			if absent {
				again = time.After(recheck)
			}
			select {
			case <-changed:
			case <-again:
			case <-ctx.Done():
			}
			changed, absent = look(n, queues)
		}
		return nil
	}}
}

// look tells the queues about the nodes. changed is closed when they may have changed.
func look(n *service.Node, queues *queue.Set) (changed <-chan struct{}, someAbsent bool) {
	gateways, changed := n.Peers.Gateways()
	absent, cutOff := n.Peers.Absent()
	v := queue.View{Self: n.ID, Gateways: len(gateways) + len(absent)}
	for m := range n.Peers.Members() {
		if m.Alive && !m.ReadOnly && !cutOff {
			v.Owners = append(v.Owners, queue.Node{ID: m.ID, Name: m.Name})
		}
	}
	slices.SortFunc(v.Owners, func(a, b queue.Node) int { return cmp.Compare(a.ID, b.ID) })
	queues.SetView(v)
	return changed, len(absent) > 0 || cutOff
}
