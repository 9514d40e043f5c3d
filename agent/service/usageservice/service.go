// Package usageservice shares the counts of rate limits and quotas with other nodes, and keeps them across restarts.
package usageservice

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"grapevine/agent/service"
	"grapevine/gateway/limit/usage"
	"grapevine/internal/base/peer"
)

const timeout = 3 * time.Second

// Rate limits need the counts of all gateways, including read-only edges.
var (
	callReport = peer.Post[usage.Report, peer.None]("/node/usage").Within(timeout).ToReadOnly().FromReadOnly()
	callPage   = peer.Post[usage.Query, usage.Page]("/node/usage/page").Within(timeout).ToReadOnly().FromReadOnly()
)

// New returns the service. If file is empty, the counts are only in memory.
func New(n *service.Node, counts *usage.Set, file string) service.Service {
	if file != "" {
		if err := counts.Load(file); err != nil {
			n.Logger.Warn("can't read the saved counts of rate limits; only those that other nodes know remain", "err", err)
		}
	}
	callReport.Serve(n.Router, func(_ context.Context, r usage.Report) (peer.None, error) { return peer.None{}, counts.Receive(r) })
	callPage.Serve(n.Router, func(_ context.Context, q usage.Query) (usage.Page, error) { return counts.Page(q) })
	return service.Service{Run: func(ctx context.Context) error {
		var workers sync.WaitGroup
		if file != "" {
			workers.Go(func() { counts.Keep(ctx, file, n.Logger) })
		}
		if n.Peers != nil {
			workers.Go(func() { counts.Exchange(ctx, Link{n.ID, n.Peers}, n.Logger) })
		}
		<-ctx.Done()
		workers.Wait()
		return nil
	}}
}

// Link implements usage.Link for the node with the id Self.
type Link struct {
	Self  string
	Peers peer.Cluster
}

func (l Link) Nodes() (self string, living []string, changed <-chan struct{}) {
	names, changed := l.Peers.Gateways()
	return l.Self, slices.Collect(maps.Keys(names)), changed
}

func (l Link) Report(ctx context.Context, node string, r usage.Report) error {
	_, err := callReport.Ask(ctx, l.Peers, node, r)
	return err
}

func (l Link) Fetch(ctx context.Context, node string, q usage.Query) (usage.Page, error) {
	return callPage.Ask(ctx, l.Peers, node, q)
}
