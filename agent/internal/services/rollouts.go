package services

import (
	"context"

	"grapevine/agent/cluster"
	"grapevine/agent/events"
	"grapevine/agent/internal/calls"
	"grapevine/internal/feature/rollout"
	"grapevine/internal/feature/rollout/rolloutservice"
	"grapevine/internal/peer"
	"grapevine/kv"
)

// newDecider is called before the node has a gateway or a cluster, because the log needs it from its first write on.
func (s *Set) newDecider() *rolloutservice.Decider {
	link := func() cluster.CanaryLink { return cluster.CanaryLink{Node: s.cluster} }
	return rolloutservice.New(rolloutservice.Options{
		Name: s.o.Name, Store: s.o.Store, Logger: s.o.Logger, Leads: s.leads, Now: s.Clock.Now, KnowsTime: s.knowsTime,
		Check: func(current, candidate kv.View) error {
			if s.cluster == nil {
				return s.env.Check(current, candidate)
			}
			return s.cluster.Check(current, candidate)
		},
		Review:  s.reviewer,
		Propose: func(ctx context.Context, t kv.Txn) (kv.Result, error) { return s.env.Propose(ctx, t) },
		Members: func() []rolloutservice.Member {
			if s.cluster == nil {
				return nil
			}
			return link().Members()
		},
		Ask: func(ctx context.Context, node string, q rollout.Question) (rollout.Report, error) {
			if node == s.o.ID {
				return s.reportOnCanary(ctx, q)
			}
			return link().Ask(ctx, node, q)
		},
		AskProgress: func(ctx context.Context, node string) (rolloutservice.Progress, error) {
			return link().AskProgress(ctx, node)
		},
	})
}

// rolloutService ends canaries and unconfirmed changes while this node leads, and reports the gateway's requests.
func (s *Set) rolloutService() service {
	return service{
		run: s.Rollouts.Run,
		register: func(r *peer.Router) {
			calls.Canary.Register(r, s.reportOnCanary)
			calls.CanaryProgress.Register(r, func(context.Context, peer.None) (rolloutservice.Progress, error) {
				return s.Rollouts.LocalProgress(), nil
			})
		},
	}
}

func (s *Set) reportOnCanary(ctx context.Context, q rollout.Question) (rollout.Report, error) {
	return s.gateway.CanaryReport(ctx, q), nil
}

// Verdicts implements events.Historian.
func (s eventSource) Verdicts() (verdicts []events.Event) {
	kinds := map[string]events.Kind{rollout.Promoted: events.CanaryPromoted, rollout.Aborted: events.CanaryAborted, rollout.Reverted: events.ChangeReverted}
	for _, o := range rollout.Outcomes(s.o.Store.View()) {
		if kind := kinds[o.Result]; kind != "" {
			verdicts = append(verdicts, events.Event{ID: o.ID, Time: o.At, Kind: kind, Text: o.Reason, Subject: events.Subject{Change: o.KeyList()}})
		}
	}
	return verdicts
}
