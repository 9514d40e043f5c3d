package stats

import (
	"context"
	"fmt"

	"grapevine/agent/events"
	"grapevine/agent/service"
	"grapevine/agent/service/gatewaynode"
	"grapevine/gateway/analysis"
	"grapevine/internal/base/peer"
)

// This file connects the collector of package stats to a node and its cluster.

// Call asks a node for its statistics.
var Call = peer.Post[Request, Report]("/node/stats").ToReadOnly().FromReadOnly()

// NewService returns the collector of a node. state is Options.State.
func NewService(n *gatewaynode.Node, state func() NodeReport) *Collector {
	o := Options{ID: n.ID, Name: n.Name, State: state}
	if n.Gateway != nil {
		o.Table = func() Table { return n.Gateway.Table() }
		o.Failures, o.HideVariables, o.Queues = n.Gateway.FailedDestinations, n.Gateway.HideVariables, n.Gateway.Queues().Statuses
		o.Flapping, o.IsHealthy = n.Gateway.FlappingDestinations, n.Gateway.IsHealthy
		o.MissingFiles = func(ctx context.Context) map[string]string {
			table := n.Gateway.Table()
			return analysis.MissingFiles(ctx, table.ChangeSince(table))
		}
	}
	if n.Peers != nil {
		o.Ask = func(ctx context.Context, node string, r Request) (Report, error) {
			return AskNode(ctx, n.Peers, n.Name, node, r)
		}
	}
	collector := New(o)
	Call.Serve(n.Router, func(ctx context.Context, r Request) (Report, error) { return collector.Answer(ctx, r), nil })
	return collector
}

// HistoryService returns the service that runs the collector of a node with a gateway.
func HistoryService(collector *Collector) service.Service {
	return service.Service{
		Run: func(ctx context.Context) error {
			collector.Run(peer.Periodic(ctx))
			return nil
		},
		Problems: func() (problems []events.Problem) {
			for id, why := range collector.Unanswered() {
				problems = append(problems, events.Problem{Kind: events.RouteFailed, Subject: events.Subject{Route: id}, Reason: why})
			}
			return problems
		},
	}
}

// AskNode is Options.Ask for the node with the name self.
func AskNode(ctx context.Context, peers peer.Cluster, self, node string, r Request) (Report, error) {
	member, _ := peers.Member(node)
	if !member.Alive || member.Self {
		return Report{}, fmt.Errorf("%s does not see the node as alive", self)
	}
	return Call.Ask(ctx, peers, node, r)
}
