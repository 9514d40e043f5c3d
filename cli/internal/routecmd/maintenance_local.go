package routecmd

import (
	"context"
	"fmt"
	"net/url"
	"strings"
	"time"

	"grapevine/agent/api"
	"grapevine/cli/internal/command"
	"grapevine/gateway"
	"grapevine/gateway/spec"
	"grapevine/internal/base/escape"
	"grapevine/internal/operation/endpoint"
	"grapevine/internal/peer"
)

// localWindowsTimeout keeps a node that doesn't respond from delaying the command.
const localWindowsTimeout = 3 * time.Second

// localWindows names the live nodes whose own maintenance still rejects the cluster's requests, and those that don't respond.
func localWindows(s *command.Session, listNodes func() (live, dead []string, err error)) (notices []spec.Fault) {
	nodes, _, err := listNodes()
	if err != nil {
		return []spec.Fault{notAsked("the other nodes")}
	}
	ctx, cancel := context.WithTimeout(s.Context, localWindowsTimeout)
	defer cancel()
	lists := peer.Map(nodes, idleCalls, func(node string) *api.MaintenanceList { return askWindows(ctx, s, node) })
	var silent []string
	for i, list := range lists {
		if list == nil {
			silent = append(silent, nodes[i])
			continue
		}
		for _, m := range maintenanceOf(s.Arg(), list.Maintenance) {
			if m.Scope == gateway.ScopeNode && m.State == gateway.MaintenanceOn {
				off := strings.TrimSpace("agent maintenance off " + m.Cluster)
				problem := fmt.Sprintf("node %s still rejects requests; end its own maintenance with %s --local --node %[1]s", nodes[i], off)
				notices = append(notices, spec.Fault{Problem: problem})
			}
		}
	}
	if len(silent) > 0 {
		notices = append(notices, notAsked(escape.CutList(silent, 5)))
	}
	return notices
}

// askWindows returns the maintenances of a node, or nil if it doesn't answer.
func askWindows(ctx context.Context, s *command.Session, node string) *api.MaintenanceList {
	var list api.MaintenanceList
	if s.Agent.Fetch(ctx, command.Request{Endpoint: endpoint.ListMaintenance, Query: url.Values{"node": {node}}}, &list) != nil {
		return nil
	}
	return &list
}

func notAsked(nodes string) spec.Fault {
	return spec.Fault{Problem: "could not ask " + nodes + " about local maintenances; check with agent maintenance status --all"}
}
