package gateway

import (
	"slices"

	"grapevine/gateway/analysis"
	"grapevine/gateway/maintenance"
	"grapevine/gateway/plan"
	"grapevine/internal/base/xslices"
)

// This file says which requests still reach backends during a maintenance.

// closedLike returns the ids of the running maintenances that are at least as strict as one with this scope and allowReads.
func (t *Table) closedLike(scope string, allowReads bool) (ids []string) {
	for _, m := range t.Maintenance() {
		if m.State == maintenance.On && (m.Scope == maintenance.ScopeAll || m.Scope == scope) && (allowReads || !m.AllowReads) {
			ids = append(ids, m.Cluster)
		}
	}
	return ids
}

// OpenClusters returns the clusters to which the route with an id would still send requests during the maintenance with that id,
// which has the given scope and allowReads. For example, the route shop was switched from the service shop to shop-green. The clusters in
// closed count as under maintenance too.
func (t *Table) OpenClusters(id, scope string, allowReads bool, closed ...string) []string {
	closed = slices.Concat(closed, t.closedLike(scope, allowReads), []string{id})
	if slices.Contains(closed, "") || t.plan.IsMaintainedAsRoute(id) {
		return nil
	}
	receivers := analysis.ReceiverIDs(t.plan, t.plan.Results.Get(plan.RoutePrefix+id).GetRoute())
	return xslices.Without(receivers, func(cluster string) bool { return slices.Contains(closed, cluster) })
}

// NonReadsInFlight is like InFlight, but leaves out the reads, which go on during a maintenance with allowReads.
func (t *Table) NonReadsInFlight(cluster string) int64 {
	g := t.gateway
	return t.countInFlight(cluster, func(id string) int64 {
		return g.upstreams.NonReadsInFlight(id) + g.options.Predecessor.NonReadsInFlight(id)
	})
}

// ReadStreams counts a cluster's open event streams in answer to reads.
func (t *Table) ReadStreams(cluster string) int64 { return t.gateway.upstreams.ReadStreams(cluster) }
