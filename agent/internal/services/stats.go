package services

import (
	"context"

	"grapevine/agent/internal/calls"
	"grapevine/agent/stats"
	"grapevine/internal/peer"
)

// statsService collects statistics when somebody asks for them.
func (s *Set) statsService() service {
	o := stats.Options{ID: s.o.ID, Name: s.o.Name, State: s.env.Report}
	if s.gateway != nil {
		o.Table = func() stats.Table { return s.gateway.Table() }
		o.Failures, o.HideVariables = s.gateway.FailedDestinations, s.gateway.HideVariables
	}
	if s.cluster != nil {
		o.Ask = s.cluster.AskStats
	}
	s.Stats = stats.New(o)
	answer := func(ctx context.Context, r stats.Request) (stats.Report, error) { return s.Stats.Answer(ctx, r), nil }
	return service{register: func(r *peer.Router) { calls.Stats.Register(r, answer) }}
}
