package gateway

import (
	"context"
	"sync/atomic"

	"grapevine/gateway/plan"
	"grapevine/gateway/upstream"
	"grapevine/internal/base/xslices"
)

// maxTried limits the destinations to which TryBackends connects.
const maxTried = 1000

// TriedBackends is the result of Table.TryBackends.
type TriedBackends struct {
	Refusing []HostBackend `json:"refusing,omitempty" doc:"the backends that don't accept connections"`
	Partial  bool          `json:"partial,omitempty" doc:"there were too many backends to try all"`
}

// TryBackends connects to the destinations that get requests after the maintenances with these ids. It begins no attempt after ctx
// has ended.
func (t *Table) TryBackends(ctx context.Context, ids []string) (tried TriedBackends) {
	type target struct {
		cluster *upstream.Cluster
		index   int
	}
	var targets []target
	var partial atomic.Bool
	for _, id := range t.clustersBehind(ids) {
		if len(targets) > maxTried { // before an idle route's cluster is built
			break
		}
		c := t.liveClusterWithID(id)
		for i := 0; c != nil && i < len(c.Planned.Destinations); i++ {
			if d := &c.Planned.Destinations[i]; d.Status != plan.StatusDraining && d.Weight > 0 {
				targets = append(targets, target{c, i})
			}
		}
	}
	found := make([]HostBackend, min(len(targets), maxTried))
	inParallel(len(found), func(n int) {
		switch c, i := targets[n].cluster, targets[n].index; {
		case ctx.Err() != nil:
			partial.Store(true)
		case c.Refuses(ctx, i):
			found[n] = HostBackend{c.Planned.Destinations[i].Address, c.ID}
		}
	})
	return TriedBackends{Refusing: xslices.Except(found, HostBackend{}), Partial: partial.Load() || len(targets) > maxTried}
}

// clustersBehind returns the ids of the clusters that the maintenances with these ids cover. For the whole gateway, those are the
// clusters that get requests of a route.
func (t *Table) clustersBehind(ids []string) (clusters []string) {
	for _, id := range ids {
		for _, c := range t.plan.MaintainedClusters(id) {
			clusters = append(clusters, c.ID)
		}
		if id == "" {
			for _, v := range t.plan.Results.Under(plan.RoutePrefix) {
				clusters = append(clusters, t.plan.ReceiverIDs(v.Route)...)
			}
		}
	}
	return xslices.Distinct(clusters)
}

// liveClusterWithID returns the backends of the route with this id, or else the named cluster, or nil.
func (t *Table) liveClusterWithID(id string) *upstream.Cluster {
	if own := t.routes.Get(plan.RoutePrefix + id).ownCluster(); own != nil && own.ID == id {
		return own
	}
	return t.clusters.Get(plan.ClusterPrefix + id)
}
