package services

import (
	"context"
	"sync"

	"grapevine/agent/cluster"
	"grapevine/agent/internal/calls"
	"grapevine/internal/feature/usage"
	"grapevine/internal/peer"
)

// usageService shares the counts of rate limits for callers with other nodes, and keeps them across restarts.
func (s *Set) usageService() service {
	counts, file := s.gateway.Usage(), s.env.UsageFile
	if file != "" {
		if err := counts.Load(file); err != nil {
			s.o.Logger.Warn("can't read the saved counts of rate limits; only those that other nodes know remain", "err", err)
		}
	}
	return service{
		run: func(ctx context.Context) error {
			var workers sync.WaitGroup
			if file != "" {
				workers.Go(func() { counts.Keep(ctx, file, s.o.Logger) })
			}
			if s.cluster != nil {
				workers.Go(func() { counts.Exchange(ctx, cluster.UsageLink(s.cluster), s.o.Logger) })
			}
			<-ctx.Done()
			workers.Wait()
			return nil
		},
		register: func(r *peer.Router) {
			calls.Usage.Register(r, func(_ context.Context, report usage.Report) (peer.None, error) {
				return peer.None{}, counts.Receive(report)
			})
			calls.UsagePage.Register(r, func(_ context.Context, q usage.Query) (usage.Page, error) { return counts.Page(q) })
		},
	}
}
