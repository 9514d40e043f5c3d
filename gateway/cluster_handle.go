package gateway

import (
	"sync/atomic"

	"grapevine/gateway/exchange"
	"grapevine/gateway/plan"
	"grapevine/gateway/upstream"
)

// clusterHandle is a route's link to the cluster that gets its requests. When an instance comes or goes, the new table gets a new
// version of the named cluster, but reuses all its routes. So a route can't point to a named cluster directly. The handle looks
// the cluster up in the request's table, and caches the result.
type clusterHandle struct {
	id   string
	own  *upstream.Cluster // the cluster of a route's own backends; nil for a named cluster
	last atomic.Pointer[clusterInTable]
}

// clusterInTable is the result of the last search for a named cluster.
type clusterInTable struct {
	table   *tableID
	cluster *upstream.Cluster
}

// tableID identifies a table and its copies for listeners, without keeping them in memory.
type tableID struct{ _ byte }

// in returns the version of the cluster that the table t has. It returns nil if h is nil.
func (h *clusterHandle) in(t *Table) *upstream.Cluster {
	if h == nil || h.own != nil {
		return h.ownCluster()
	}
	last := h.last.Load()
	if last == nil || last.table != t.id {
		last = &clusterInTable{t.id, t.clusters.Get(plan.ClusterPrefix + h.id)}
		h.last.Store(last)
	}
	return last.cluster
}

// ownCluster returns the cluster unless it is named. h may be nil.
func (h *clusterHandle) ownCluster() *upstream.Cluster {
	if h == nil {
		return nil
	}
	return h.own
}

// handleOf returns the handle for a route's cluster. All routes of a named cluster share one handle. A cluster of the route's own
// backends is built here, and takes over the health and breaker state of before, its previous version, which may be nil.
func (c *compiler) handleOf(ref *plan.ClusterRef, before *upstream.Cluster) *clusterHandle {
	if ref.Named {
		return c.handles.Get(plan.ClusterPrefix + ref.ID)
	}
	return &clusterHandle{id: ref.ID, own: c.newCluster(c.plan.Resolve(ref), before)}
}

// tableOf returns the table with which a request was routed. All its steps use this table, even if a new one goes live.
func tableOf(x *exchange.Exchange) *Table { return x.Table.(*Table) }
