package gateway

import (
	"sync/atomic"

	"grapevine/gateway/exchange"
	"grapevine/gateway/plan"
	"grapevine/gateway/upstream"
)

// clusterHandle leads from a route to its live cluster. Tables share a route even if they have different versions of its
// named cluster, so the handle finds that cluster in the table of each request.
type clusterHandle struct {
	id   string
	own  *upstream.Cluster // nil for a named cluster
	last atomic.Pointer[clusterInTable]
}

// clusterInTable is the result of the last search for a named cluster.
type clusterInTable struct {
	table   *tableID
	cluster *upstream.Cluster
}

// tableID identifies a table and its copies for listeners, without keeping them in memory.
type tableID struct{ _ byte }

// in returns the cluster as a table has it. It returns nil if h is nil.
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

// handleOf returns the handle of a route's cluster. A cluster that is not named is built, and takes over the state of
// before, which may be nil.
func (c *compiler) handleOf(ref *plan.ClusterRef, before *upstream.Cluster) *clusterHandle {
	if ref.Named {
		return c.handles.Get(plan.ClusterPrefix + ref.ID)
	}
	return &clusterHandle{id: ref.ID, own: c.newCluster(c.plan.Resolve(ref), before)}
}

// tableOf returns the table with which a request was routed. All its steps use this table, even if a new one goes live.
func tableOf(x *exchange.Exchange) *Table { return x.Table.(*Table) }
