package services

import (
	"context"

	"github.com/prometheus/client_golang/prometheus"

	"grapevine/agent/cluster"
	"grapevine/agent/internal/calls"
	"grapevine/internal/feature/purge"
	"grapevine/internal/peer"
)

// invalidationService brings what writes remove from the response cache to the other gateways, for cache.invalidateAllNodes.
func (s *Set) invalidationService() service {
	if s.cluster == nil {
		return service{metrics: droppedInvalidations(func() (uint64, uint64) { return 0, 0 })}
	}
	s.invalidator = purge.NewInvalidator(s.o.ID, cluster.InvalidationLink(s.cluster))
	s.gateway.OnCacheInvalidation(func(url string) {
		if !s.cluster.ReadOnly() { // the others would refuse it
			s.invalidator.Add(url)
		}
	})
	return service{
		register: func(r *peer.Router) {
			calls.Invalidations.Register(r, func(_ context.Context, b purge.Batch) (peer.None, error) {
				return peer.None{}, b.Apply(s.gateway.PurgeCache)
			})
		},
		metrics: droppedInvalidations(s.invalidator.Dropped),
	}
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
