package gateway

import (
	"slices"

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
// which has the given scope and allowReads. For example, the route shop was switched from the service shop to shop-green. The clusters
// that are passed as closed count as under maintenance too.
func (t *Table) OpenClusters(id, scope string, allowReads bool, closed ...string) []string {
	closed = slices.Concat(closed, t.closedLike(scope, allowReads), []string{id})
	if slices.Contains(closed, "") || t.plan.IsMaintainedAsRoute(id) {
		return nil
	}
	return xslices.Without(t.receiversOf(plan.RoutePrefix+id), func(cluster string) bool { return slices.Contains(closed, cluster) })
}

// IsSwitchedAway reports whether the route with an id sends its requests to other clusters, and no route uses the cluster with that id.
func (t *Table) IsSwitchedAway(id string) bool {
	for key := range t.plan.RoutesUsing(plan.ClusterPrefix + id) {
		if slices.Contains(t.receiversOf(key), id) {
			return false
		}
	}
	receivers := t.receiversOf(plan.RoutePrefix + id)
	return len(receivers) > 0 && !slices.Contains(receivers, id)
}

// receiversOf returns the ids of the clusters that get requests of the route with a key.
func (t *Table) receiversOf(key string) []string {
	return t.plan.ReceiverIDs(t.plan.Results.Get(key).GetRoute())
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
