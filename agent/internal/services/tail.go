package services

import (
	"context"

	"grapevine/agent/internal/calls"
	"grapevine/internal/feature/tail"
	"grapevine/internal/peer"
)

// tailService reports live requests and recent failures when somebody asks for them.
func (s *Set) tailService() service {
	answer := func(_ context.Context, r tail.Request) (tail.Batch, error) {
		if s.gateway == nil {
			return tail.Batch{}, nil
		}
		return s.gateway.Tail(r)
	}
	s.Tail = &tail.Collector{Ask: func(ctx context.Context, node string, r tail.Request) (tail.Batch, error) {
		if s.cluster == nil || node == s.o.ID {
			return answer(ctx, r)
		}
		return s.cluster.AskTail(ctx, node, r)
	}}
	return service{register: func(r *peer.Router) { calls.Tail.Register(r, answer) }}
}
