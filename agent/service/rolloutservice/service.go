package rolloutservice

import (
	"context"

	"grapevine/agent/events"
	"grapevine/agent/review"
	"grapevine/agent/service"
	"grapevine/agent/service/gatewaynode"
	"grapevine/gateway/rollout"
	"grapevine/internal/base/peer"
	"grapevine/kv"
)

var (
	// CallReport asks the gateway of a node for its counts of requests.
	CallReport = peer.Post[rollout.Request, rollout.Report]("/node/canary").ToReadOnly()
	// CallProgress asks the leader for its measurement.
	CallProgress = peer.Get[Progress]("/node/canary/progress").FromReadOnly()
)

// Of returns the Decider of a node. The node may get its gateway and its cluster later.
func Of(n *gatewaynode.Node) *Decider {
	return New(Options{
		Name: n.Name, Store: n.Store, Logger: n.Logger, Leads: n.Leads, Now: n.Clock.Now, KnowsTime: n.KnowsTime, Check: n.Check,
		Review:  func() review.Node { return review.Of(n.Gateway) },
		Propose: func(ctx context.Context, t kv.Txn) (kv.Result, error) { return n.Propose(ctx, t) },
		Members: func() []Member { return Members(n.Peers) },
		Ask: func(ctx context.Context, node string, q rollout.Request) (rollout.Report, error) {
			if node == n.ID {
				return n.Gateway.CanaryReport(ctx, q), nil
			}
			return CallReport.Ask(ctx, n.Peers, node, q)
		},
		AskProgress: func(ctx context.Context, node string) (Progress, error) {
			return CallProgress.Ask(ctx, n.Peers, node, peer.None{})
		},
	})
}

// Members returns the nodes that have not left. peers is nil without a cluster.
func Members(peers peer.Cluster) (members []Member) {
	if peers == nil {
		return nil
	}
	leader := peers.Leader()
	for m := range peers.Members() {
		if m.Alive || m.Dead {
			members = append(members, Member{
				Node:  rollout.Node{ID: m.ID, Name: m.Name, Region: m.Region},
				Alive: m.Alive, Gateway: m.Gateway, Voter: m.Voter || m.ID == leader, Leader: m.ID == leader, ReadOnly: m.ReadOnly,
			})
		}
	}
	return members
}

// Service ends canaries and unconfirmed changes while this node leads, and reports the requests of its gateway.
func (d *Decider) Service(n *gatewaynode.Node) service.Service {
	CallReport.Serve(n.Router, func(ctx context.Context, q rollout.Request) (rollout.Report, error) { return d.o.Ask(ctx, n.ID, q) })
	CallProgress.Serve(n.Router, func(context.Context, peer.None) (Progress, error) { return d.LocalProgress(), nil })
	return service.Service{Run: d.Run}
}

// Decisions returns an event for each rollout that was promoted, aborted or reverted.
func Decisions(view kv.View) (decisions []events.Event) {
	kinds := map[string]events.Kind{rollout.Promoted: events.CanaryPromoted, rollout.Aborted: events.CanaryAborted, rollout.Reverted: events.ChangeReverted}
	for _, o := range rollout.Outcomes(view) {
		if kind := kinds[o.Result]; kind != "" {
			decisions = append(decisions, events.Event{ID: o.ID, Time: o.At, Kind: kind, Text: o.Reason, Subject: events.Subject{Change: o.KeyList()}})
		}
	}
	return decisions
}
