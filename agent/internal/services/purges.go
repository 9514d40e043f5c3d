package services

import (
	"context"
	"sync"

	"grapevine/agent/cluster"
	"grapevine/agent/internal/calls"
	"grapevine/internal/feature/purge"
	"grapevine/internal/peer"
)

// purgeService brings purges of the response cache to all gateways.
func (s *Set) purgeService() service {
	apply, link := func(purge.Purge) {}, purge.Link(alone{s.o.ID: s.o.Name})
	var used <-chan struct{}
	if s.gateway != nil {
		apply, used = s.gateway.PurgeCache, s.gateway.CacheUsed()
	}
	log, hasHeads := purge.NewLog(apply), false
	if s.cluster != nil {
		link, hasHeads = cluster.PurgeLink(s.cluster), log.Keep(s.o.Store, s.o.Logger)
	}
	s.Purges = purge.NewSpreader(log, s.o.ID, link)
	return service{
		run: func(ctx context.Context) error {
			if s.invalidator != nil {
				defer s.invalidator.Close()
			}
			var sending sync.WaitGroup
			defer sending.Wait()
			sending.Go(func() { s.Purges.Run(ctx) })
			// Stored heads may be those of purges that no other node has, and nobody asks a node without a gateway.
			if !hasHeads {
				select {
				case <-used:
				case <-ctx.Done():
				}
			}
			s.Purges.Compare(ctx)
			return nil
		},
		register: func(r *peer.Router) {
			calls.Purges.Register(r, func(_ context.Context, m purge.Message) (purge.Message, error) { return log.Answer(m), nil })
		},
	}
}

// alone is the purge.Link of a node without a cluster.
type alone map[string]string

func (a alone) Gateways() (map[string]string, <-chan struct{}) { return a, nil }

func (alone) Call(context.Context, string, purge.Message) (purge.Message, error) {
	return purge.Message{}, peer.ErrStarting
}
