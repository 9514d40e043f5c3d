package maintenanceservice

import (
	"context"
	"fmt"
	"strings"

	"grapevine/gateway/maintenance"
	"grapevine/gateway/spec"
	"grapevine/internal/base/escape"
	"grapevine/internal/base/xslices"
)

// localWindows is a node's list of its running local maintenances, which are those that were started with --local.
type localWindows struct {
	ID       string   `json:"id"`
	Name     string   `json:"name"`
	Clusters []string `json:"clusters"` // "" is the whole gateway
}

// listLocal returns this node's local maintenances to a node that asks for them.
func (s *Service) listLocal(context.Context, struct{}) (localWindows, error) {
	own := localWindows{ID: s.node.ID, Name: s.node.Name}
	for _, m := range s.node.Gateway.Table().Maintenance() {
		if m.Scope == maintenance.ScopeNode && m.State == maintenance.On {
			own.Clusters = append(own.Clusters, m.Cluster)
		}
	}
	return own, nil
}

// CheckOtherNodes is called when the maintenance w ends. It returns a notice for each other node that still rejects the same
// requests, because it has a local maintenance. It adds one notice for the nodes that don't answer.
func (s *Service) CheckOtherNodes(ctx context.Context, w Window) (notices []spec.Fault) {
	nodes, missing := askGateways(ctx, s.node, w, localCall, struct{}{})
	xslices.SortBy(nodes, func(n localWindows) string { return n.Name })
	for _, n := range nodes {
		for _, cluster := range n.Clusters {
			if n.ID != s.node.ID && Overlap(cluster, w.Cluster) {
				const text = "node %s still rejects requests; end its own maintenance with %s --local --node %[1]s"
				notices = append(notices, spec.Fault{Problem: fmt.Sprintf(text, n.Name, strings.TrimSpace("agent maintenance off "+cluster))})
			}
		}
	}
	if len(missing) > 0 {
		problem := "could not ask " + escape.CutList(missing, 5) + " about local maintenances; check with agent maintenance status --all"
		notices = append(notices, spec.Fault{Problem: problem})
	}
	return notices
}

// Overlap reports whether the maintenances of two clusters have requests in common. "" is the whole gateway.
func Overlap(a, b string) bool { return a == b || a == "" || b == "" }
