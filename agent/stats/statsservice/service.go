// Package statsservice connects the collector of package stats to a node and its cluster.
package statsservice

import (
	"context"
	"fmt"

	"grapevine/agent/events"
	"grapevine/agent/service"
	"grapevine/agent/stats"
	"grapevine/gateway/analysis"
	"grapevine/internal/base/peer"
)

// Call asks a node for its statistics.
var Call = peer.Post[stats.Request, stats.Report]("/node/stats").ToReadOnly().FromReadOnly()

// New returns the collector of a node. state is stats.Options.State.
func New(n *service.Node, state func() stats.NodeReport) *stats.Collector {
	o := stats.Options{ID: n.ID, Name: n.Name, State: state}
	if n.Gateway != nil {
		o.Table = func() stats.Table { return n.Gateway.Table() }
		o.Failures, o.HideVariables, o.Queues = n.Gateway.FailedDestinations, n.Gateway.HideVariables, n.Gateway.Queues().Statuses
		o.Flapping, o.Works = n.Gateway.FlappingDestinations, n.Gateway.Works
		o.MissingFiles = func(ctx context.Context) map[string]string {
			table := n.Gateway.Table()
			return analysis.MissingFiles(ctx, table.ChangeSince(table))
		}
	}
	if n.Peers != nil {
		o.Ask = func(ctx context.Context, node string, r stats.Request) (stats.Report, error) {
			return Ask(ctx, n.Peers, n.Name, node, r)
		}
	}
	collector := stats.New(o)
	Call.Serve(n.Router, func(ctx context.Context, r stats.Request) (stats.Report, error) { return collector.Answer(ctx, r), nil })
	return collector
}

// History returns the service that runs the collector of a node with a gateway.
func History(n *service.Node, collector *stats.Collector) service.Service {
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

// Ask is stats.Options.Ask for the node with the name self.
func Ask(ctx context.Context, peers peer.Cluster, self, node string, r stats.Request) (stats.Report, error) {
	member, _ := peers.Member(node)
	if !member.Alive || member.Self {
		return stats.Report{}, fmt.Errorf("%s does not see the node as alive", self)
	}
	return Call.Ask(ctx, peers, node, r)
}
