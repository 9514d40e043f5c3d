package maintenanceservice

import (
	"fmt"
	"path"
	"strings"

	"grapevine/agent/operation"
	"grapevine/gateway/maintenance"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/internal/base/escape"
	"grapevine/internal/base/xslices"
	"grapevine/kv"
	"grapevine/kv/keyscope"
)

// addEffects adds the checks of a new window to a response, or the counts of a window that has ended.
func (h *Handler) addEffects(c *operation.Call, done *MaintenanceChange) {
	if h.Service == nil {
		return
	}
	w := Window{Cluster: done.Cluster, Local: done.Scope == maintenance.ScopeNode, Planned: done.Planned}
	if !done.On {
		done.Counts = h.Service.Counts(c.R.Context(), w)
		done.Notices = operation.JoinFaults(done.Notices, h.Service.CheckOtherNodes(c.R.Context(), w), h.Service.CheckRelease(w, done.Counts))
		done.Notices = append(done.Notices, h.CheckBackends(c, []string{done.Cluster}, w.Local)...)
		return
	}
	key := path.Join(keyscope.MaintenanceKey, done.Cluster)
	value := ReadWindow(string(done.key()), done.Value)
	bypasses := h.Gateway.Table().Bypasses(done.Cluster, done.Scope, value.AllowReads, done.named...)
	open := h.Gateway.Table().OpenClusters(done.Cluster, done.Scope, value.AllowReads, done.named...)
	if route := plan.RoutePrefix + done.Cluster; c.Owns(route) {
		done.OpenClusters = open
	} else if len(open) > 0 {
		bypasses = append(bypasses, route)
	}
	done.BypassedBy = operation.Only(bypasses, c.Owns)
	if len(done.BypassedBy) < len(bypasses) {
		done.BypassedBy = append(done.BypassedBy, key)
	}
	notices := h.Service.CheckUse(w)
	if done.isAhead {
		notices = append(notices, gapsOfPlan(key, done)...)
	}
	if value.Hold > 0 || !done.DryRun { // otherwise --strict would refuse the first part of each split
		notices = append(notices, h.Service.CheckSplits(w, value.AllowReads, done.named...)...)
	}
	notices = append(notices, h.Service.CheckHold(c.R.Context(), w, value, !done.DryRun && !done.isAhead)...)
	notices = operation.Only(notices, func(f spec.Fault) bool { return c.Owns(f.Key) })
	done.Notices = append(done.Notices, xslices.First(notices, operation.MaxFindings)...)
}

// gapsOfPlan returns notices on the requests that would reach the backends during a planned maintenance. It can't have --wait-idle,
// which refuses such gaps, and the review of a write looks only at running ones. key is the maintenance's usual key.
func gapsOfPlan(key string, done *MaintenanceChange) (notices []spec.Fault) {
	if len(done.OpenClusters) > 0 {
		const text = "route %s sends requests to other clusters, which this doesn't close: plan it for %s too"
		notices = append(notices, spec.Fault{Key: key, Problem: fmt.Sprintf(text, done.Cluster, escape.CutList(done.OpenClusters, 5))})
	}
	for _, other := range done.BypassedBy {
		problem := "will still send requests to an address of cluster " + done.Cluster + "; plan the maintenance for its cluster too"
		if other == key {
			problem = "a route of another owner will still send requests to its backends"
		}
		notices = append(notices, spec.Fault{Key: other, Problem: problem})
	}
	return notices
}

// runningMaintenance returns notices on the maintenance that a change will replace, and on the maintenances of this node that will
// keep rejecting its requests after it has ended.
func (h *Handler) runningMaintenance(c *operation.Call, change MaintenanceChange) (notices []spec.Fault) {
	if readsWindow(c) || (change.isAhead && !change.On) {
		return nil
	}
	const remedy = "; --merge changes only the given fields"
	for _, m := range operation.OwnMaintenance(c, h.Gateway.Table().Maintenance()) {
		key := keyscope.WindowKey(m.Cluster, m.From != nil)
		isChanged := m.Cluster == change.Cluster && m.Scope == change.Scope && (m.From != nil) == change.Planned
		switch {
		case m.State == maintenance.Planned && isChanged && change.On:
			notices = append(notices, spec.Fault{Key: key, Problem: describe("this replaces the planned maintenance of %s (reason %q), which was to last until %s", m) + remedy})
		case m.State != maintenance.On: // a maintenance that isn't running needs no other notice
		case change.On && isChanged && m.Scope == maintenance.ScopeAll:
			notices = append(notices, spec.Fault{Key: key, Problem: Replaced(m)})
			for _, removed := range h.RemovedFields(kv.Key(key), change.Value) {
				removed.Problem += remedy
				notices = append(notices, removed)
			}
		case change.On && isChanged:
			notices = append(notices, spec.Fault{Key: key, Problem: "this replaces the node's running maintenance, including its end and its page" + remedy})
		case !change.On && !isChanged && Overlap(m.Cluster, change.Cluster) && m.From != nil:
			problem := describe("the planned maintenance of %s (reason %q) still rejects requests until %s; end it with ", m)
			notices = append(notices, spec.Fault{Key: key, Problem: problem + strings.TrimSpace("agent maintenance off "+m.Cluster) + " --planned"})
		case !change.On && !isChanged && Overlap(m.Cluster, change.Cluster):
			command := strings.TrimSpace("agent maintenance off " + m.Cluster)
			if m.Scope == maintenance.ScopeNode {
				command += " --local --node " + c.Node.Name()
			}
			notices = append(notices, spec.Fault{Key: key, Problem: "another maintenance still rejects requests; end it with " + command})
		}
	}
	return notices
}
