// Package maintenanceservice serves the API's operations on maintenances. It asks all gateways whether a maintenance's hold suits
// their traffic, and how many requests it has affected. Nodes report only numbers, and the asking node judges them.
package maintenanceservice

import (
	"context"
	"maps"
	"slices"
	"time"

	"grapevine/agent/service/gatewaynode"
	"grapevine/agent/stats"
	"grapevine/internal/base/peer"
)

const (
	// timeout limits how long a node that doesn't respond delays a command. A node may need longAfter to measure its load.
	timeout = longAfter + time.Second
	// maxCalls is the number of nodes that are asked at once. It is high because each call may take as long as longAfter.
	maxCalls = 1000
)

var (
	loadCall   = peer.Post[loadRequest, load]("/node/maintenance/load").ToReadOnly()
	countsCall = peer.Post[Window, MaintenanceCounts]("/node/maintenance/counts").ToReadOnly()
	localCall  = peer.Post[struct{}, localWindows]("/node/maintenance/local").ToReadOnly()
)

// Window identifies a maintenance.
type Window struct {
	Cluster string `json:"cluster"` // "" is the whole gateway
	Local   bool   `json:"local"`   // it affects only this node
	Planned bool   `json:"planned,omitempty"`
}

// MaintenanceCounts are the numbers of requests that a maintenance has held or turned away, while it lasted.
type MaintenanceCounts struct {
	Held       int64    `json:"held" doc:"requests that have waited for its end"`
	TurnedAway int64    `json:"turnedAway" doc:"requests that it has answered with 503 until its end, at once or after their hold"`
	Missing    []string `json:"missing,omitempty" doc:"names of the live nodes whose requests are not included, because they did not answer"`
}

// Service checks maintenances against the traffic of all gateways, and answers such questions from other nodes. It is safe for
// concurrent use.
type Service struct {
	node  *gatewaynode.Node
	stats *stats.Collector
}

// New returns the service of a node with a gateway, and lets other nodes call it.
func New(n *gatewaynode.Node, collector *stats.Collector) *Service {
	s := &Service{node: n, stats: collector}
	loadCall.Serve(n.Router, s.measure)
	countsCall.Serve(n.Router, s.count)
	localCall.Serve(n.Router, s.listLocal)
	return s
}

// Counts adds up the counts of a maintenance that is running or has just ended.
func (s *Service) Counts(ctx context.Context, w Window) *MaintenanceCounts {
	all, missing := askGateways(ctx, s.node, w, countsCall, w)
	sum := &MaintenanceCounts{Missing: missing}
	for _, counts := range all {
		sum.Held += counts.Held
		sum.TurnedAway += counts.TurnedAway
	}
	return sum
}

// count answers countsCall with this node's counts for a window.
func (s *Service) count(_ context.Context, w Window) (c MaintenanceCounts, _ error) {
	c.Held, c.TurnedAway = s.node.Gateway.MaintenanceCounts(w.Cluster, w.Local, w.Planned)
	return c, nil
}

// askGateways sends a call to the live gateways that a window affects, including this node, and returns their answers in no particular
// order. missing has the sorted names of the nodes whose calls have failed.
func askGateways[In, Out any](ctx context.Context, n *gatewaynode.Node, w Window, call peer.Call[In, Out], in In) (answers []Out, missing []string) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	names := map[string]string{n.ID: n.Name}
	if n.Peers != nil && !w.Local {
		live, _ := n.Peers.Gateways()
		maps.Copy(names, live)
	}
	ids := slices.Collect(maps.Keys(names))
	answers = make([]Out, len(ids))
	errs := make([]error, len(ids))
	peer.Each(ids, maxCalls, func(i int, id string) {
		if id == n.ID {
			answers[i], errs[i] = call.Local(n.Router)(ctx, in)
		} else {
			answers[i], errs[i] = call.Ask(ctx, n.Peers, id, in)
		}
	})
	for i, err := range errs {
		if err != nil {
			missing = append(missing, names[ids[i]])
		}
	}
	slices.Sort(missing)
	return answers, missing
}
