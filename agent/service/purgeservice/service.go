// Package purgeservice brings purges of the response cache to all gateways, and offers them in the API.
package purgeservice

import (
	"context"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"grapevine/agent/service"
	"grapevine/gateway/httpcache/purge"
	"grapevine/internal/base/peer"
	"grapevine/internal/base/sleep"
)

const timeout = 3 * time.Second

var (
	// Call exchanges purges with a node. It only reads if the other side is a read-only edge, see withoutPurges.
	Call              = peer.Post[purge.Message, purge.Message]("/node/purges").Within(timeout).ToReadOnly().FromReadOnly()
	callInvalidations = peer.Post[purge.Batch, peer.None]("/node/invalidations").Within(timeout).ToReadOnly()
)

// Gateway is the part of this node's gateway that the services need.
type Gateway interface {
	PurgeCache(purge.Purge)
	CacheUsed() <-chan struct{}
	OnCacheInvalidation(share func(url string))
}

// New returns the service for purges, and its spreader. g is nil if the node runs no gateway.
func New(n *service.Node, g Gateway) (*purge.Spreader, service.Service) {
	apply, link := func(purge.Purge) {}, purge.Link(alone{n.ID: n.Name})
	var used <-chan struct{}
	if g != nil {
		apply, used = g.PurgeCache, g.CacheUsed()
	}
	log, hasHeads := purge.NewLog(apply), false
	log.UseClock(n.Clock)
	if n.Peers != nil {
		link, hasHeads = Link{n.Peers}, log.Keep(service.Locals{Store: n.Store}, n.Logger)
	}
	Call.Serve(n.Router, func(ctx context.Context, m purge.Message) (purge.Message, error) {
		if peer.CallerIsReadOnly(ctx) {
			m = withoutPurges(m)
		}
		return log.Answer(m), nil
	})
	spreader := purge.NewSpreader(log, n.ID, link)
	return spreader, service.Service{Run: func(ctx context.Context) error {
		var sending sync.WaitGroup
		defer sending.Wait()
		sending.Go(func() { spreader.Run(ctx) })
		// Stored heads may belong to purges that no other node has, and nobody asks a node without a gateway.
		if !hasHeads {
			sleep.On(ctx, used)
		}
		spreader.Compare(ctx)
		return nil
	}}
}

// withoutPurges keeps only what the sender lacks. The heads of an incomplete message are not merged.
func withoutPurges(m purge.Message) purge.Message { return purge.Message{Heads: m.Heads} }

// NewInvalidations returns the service that brings what writes remove from the cache to the other gateways, for
// cache.invalidateAllNodes.
func NewInvalidations(n *service.Node, g Gateway) service.Service {
	if n.Peers == nil {
		return service.Service{Metrics: droppedInvalidations(func() (uint64, uint64) { return 0, 0 })}
	}
	invalidator := purge.NewInvalidator(n.ID, Link{n.Peers})
	g.OnCacheInvalidation(func(url string) {
		if !n.ReadOnly() { // the others would refuse it
			invalidator.Add(url)
		}
	})
	callInvalidations.Serve(n.Router, func(_ context.Context, b purge.Batch) (peer.None, error) {
		return peer.None{}, b.Apply(g.PurgeCache)
	})
	return service.Service{Metrics: droppedInvalidations(invalidator.Dropped), Run: func(ctx context.Context) error {
		<-ctx.Done()
		invalidator.Close()
		return nil
	}}
}

func droppedInvalidations(dropped func() (overflowed, undelivered uint64)) []prometheus.Collector {
	counter := func(reason string, value func() float64) prometheus.Collector {
		return prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name: "grapevine_cache_invalidations_dropped_total", ConstLabels: prometheus.Labels{"reason": reason},
			Help: "URLs that cache.invalidateAllNodes has not removed on other nodes, by reason: overflow (too many writes) or undelivered (once for each node that has not confirmed it).",
		}, value)
	}
	return []prometheus.Collector{
		counter("overflow", func() float64 { n, _ := dropped(); return float64(n) }),
		counter("undelivered", func() float64 { _, n := dropped(); return float64(n) }),
	}
}

// Link is the way to the other gateways, for purges and invalidations.
type Link struct{ peer.Cluster }

func (l Link) Relays(node string) bool {
	member, _ := l.Member(node)
	return !member.ReadOnly
}

func (l Link) Call(ctx context.Context, node string, own purge.Message) (purge.Message, error) {
	answer, readOnly, err := Call.AskAny(ctx, l.Cluster, node, own)
	if readOnly {
		answer = withoutPurges(answer)
	}
	return answer, err
}

func (l Link) Send(ctx context.Context, node string, b purge.Batch) error {
	_, err := callInvalidations.Ask(ctx, l.Cluster, node, b)
	return err
}

// alone is the purge.Link of a node without a cluster.
type alone map[string]string

func (a alone) Gateways() (map[string]string, <-chan struct{}) { return a, nil }

func (alone) Absent() ([]string, bool) { return nil, false }

func (alone) Relays(string) bool { return true }

func (alone) Call(context.Context, string, purge.Message) (purge.Message, error) {
	return purge.Message{}, peer.ErrStarting
}
