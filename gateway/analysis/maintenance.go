package analysis

import (
	"fmt"
	"slices"

	"grapevine/gateway/plan"
	"grapevine/internal/base/xslices"
	"grapevine/kv/keyscope"
)

const maintenanceBypassed = "maintenance_bypassed"

// bypassedMaintenance finds the routes and tenants that reach an address under maintenance through another cluster.
func bypassedMaintenance(c *Change) (found []effect) {
	const prefix = plan.MaintenanceKey + "/"
	sharers := map[string]plan.Addresses{}
	var keys []string
	for key, v := range c.After.Results.Under(prefix) {
		if !c.isOn(v) {
			continue
		}
		id := plan.MaintainedCluster(key)
		clusters := c.After.MaintainedClusters(id)
		if clusters == nil { // it may have been renamed
			clusters = c.Before.MaintainedClusters(id)
		}
		sharers[id] = plan.AddressesOf(clusters)
		// Unchanged routes and tenants can reach the address through a changed cluster or gateway/config/tenancy, so find them too.
		hasAddress := func(change plan.Change) bool { return sharers[id].SharedBy(change.Now.GetCluster()) }
		if c.touches(prefix, plan.ClusterPrefix+id, plan.RoutePrefix+id, plan.TenancyKey) || slices.ContainsFunc(c.changes, hasAddress) {
			keys = append(keys, c.After.KeysNear(sharers[id], id)...)
		}
	}
	if len(sharers) == 0 || c.isMaintained(c.After, "") {
		return nil
	}
	for _, change := range c.changes {
		keys = append(keys, change.Key)
	}
	isClosed := func(id string) bool { return c.isMaintained(c.After, id) }
	for _, key := range xslices.Distinct(keys) {
		for _, cluster := range c.After.OpenClusters(key, isClosed) {
			getsOnlyReads := !slices.ContainsFunc(c.After.OpenClusters(key, c.refusesWrites), func(open *plan.Cluster) bool { return open.ID == cluster.ID })
			for id, addresses := range xslices.ByKey(sharers) {
				if addresses.SharedBy(cluster) && (!getsOnlyReads || isClosed(id)) {
					problem := fmt.Sprintf("sends requests to an address of cluster %q, whose maintenance doesn't apply to cluster %q", id, cluster.ID)
					found = append(found, keyEffect(key, problem, prefix+id))
				}
			}
		}
	}
	return found
}

// isMaintained reports whether a cluster, or the whole gateway, is under a maintenance that also refuses reads.
func (c *Change) isMaintained(p *plan.Plan, cluster string) bool {
	return slices.ContainsFunc(windowsFor(p, cluster), func(v *plan.Result) bool { return c.isOn(v) && !v.Window().AllowReads })
}

// refusesWrites reports whether a cluster, or the whole gateway, is under any maintenance after the change.
func (c *Change) refusesWrites(cluster string) bool {
	return slices.ContainsFunc(windowsFor(c.After, cluster), c.isOn)
}

// windowsFor returns the maintenances of a cluster and of the whole gateway. Each may be nil.
func windowsFor(p *plan.Plan, cluster string) []*plan.Result {
	return append(windowsOf(p, ""), windowsOf(p, cluster)...)
}

// windowsOf returns the maintenance of a cluster and its planned one. Each may be nil.
func windowsOf(p *plan.Plan, cluster string) []*plan.Result {
	return []*plan.Result{p.Results.Get(keyscope.WindowKey(cluster, false)), p.Results.Get(keyscope.WindowKey(cluster, true))}
}

// isOn reports whether a maintenance, which may be nil, applies now.
func (c *Change) isOn(maintenance *plan.Result) bool {
	return maintenance.Window() != nil && maintenance.Window().IsOn(c.Now)
}

// leftHolds finds the routes that stop using a cluster while its maintenance holds requests. These requests will still go to the
// old cluster. Two cases need no finding: the route is only renamed, or only its cluster changes, in which case the held requests
// follow it.
func leftHolds(c *Change) (found []effect) {
	gained := map[string]bool{}
	for _, change := range c.changes {
		if change.Old.GetRoute() == nil {
			for _, id := range c.After.ReceiverIDs(change.Now.GetRoute()) {
				gained[id] = true
			}
		}
	}
	for _, change := range c.changes {
		if old := change.Old.GetRoute(); old != nil && old.MovedTo(change.Now.GetRoute()) {
			continue
		}
		now := c.After.ReceiverIDs(change.Now.GetRoute())
		for _, id := range c.Before.ReceiverIDs(change.Old.GetRoute()) {
			isRenamed := change.Now.GetRoute() == nil && gained[id]
			if !slices.Contains(now, id) && !isRenamed && c.holds(id) {
				problem := fmt.Sprintf("leaves cluster %q, but the requests that its maintenance holds will still go there", id)
				found = append(found, keyEffect(change.Key, problem, plan.MaintenanceKey+"/"+id))
			}
		}
	}
	return found
}

// holds reports whether a cluster's maintenance has held requests before the change.
func (c *Change) holds(cluster string) bool {
	return slices.ContainsFunc(windowsOf(c.Before, cluster), func(v *plan.Result) bool { return c.isOn(v) && v.Window().Hold > 0 })
}
