package operation

import (
	"iter"
	"strings"

	"grapevine/gateway/maintenance"
	"grapevine/gateway/plan"
	"grapevine/gateway/rollout"
	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
	"grapevine/kv"
	"grapevine/kv/keyscope"
)

// This file defines what a request's token owns. A request without prefixes owns everything.

// Owns reports whether the request may use a key, or all keys under a prefix. These are the keys under its token's
// prefixes and, for a team, the maintenances of its clusters.
func (c *Call) Owns(key string) bool {
	scope := c.Scope()
	if scope.Covers(key) {
		return true
	}
	cluster, maintains := scope.Maintains(key)
	return maintains && c.OwnsCluster(cluster)
}

// OwnsRoute is Owns for the route with an id, also if it comes from a file or an announcement.
func (c *Call) OwnsRoute(id string) bool {
	return !c.Scope().Limited() || (id != "" && c.Owns(plan.RoutePrefix+id))
}

// OwnsCluster is Owns for the keys that define a cluster. That is a route's key for the backends of the route.
func (c *Call) OwnsCluster(id string) bool {
	if !c.Scope().Limited() {
		return true
	}
	if id == "" {
		return false
	}
	if table := c.Node.Table(); table != nil {
		return table.OwnsCluster(id, c.Owns)
	}
	view := c.Node.View()
	_, isNamed := view.Get(kv.Key(plan.ClusterPrefix + id))
	_, isRoute := view.Get(kv.Key(plan.RoutePrefix + id))
	for range view.Under(plan.InstancePrefix + id + "/") { // instances define a route too
		isRoute = true
		break
	}
	return (c.Owns(plan.ClusterPrefix+id) && (isNamed || !isRoute)) || (c.Owns(plan.RoutePrefix+id) && !isNamed)
}

// Sees is Owns for reading. A team also sees the values that a canary or an undo has for its keys.
func (c *Call) Sees(key kv.Key) bool {
	if c.Owns(string(key)) {
		return true
	}
	changed, _ := rollout.Owns(key)
	return changed != "" && c.Scope().IsTeam() && c.Owns(string(changed))
}

// SeesSome reports whether the request may see any key under a prefix.
func (c *Call) SeesSome(prefix string) bool {
	return c.Sees(kv.Key(prefix)) || c.Scope().Overlaps(prefix)
}

// Seen yields the entries that the request may see.
func (c *Call) Seen(entries iter.Seq[kv.Entry]) iter.Seq[kv.Entry] {
	return func(yield func(kv.Entry) bool) {
		for e := range entries {
			if c.Sees(e.Key) && !yield(e) {
				return
			}
		}
	}
}

// Only returns the elements of a list that keep accepts. It doesn't change the list, and returns nil only for nil.
func Only[T any](list []T, keep func(T) bool) []T {
	return xslices.Without(list, func(element T) bool { return !keep(element) })
}

// CoversRoute returns an error unless the request owns a route.
func (c *Call) CoversRoute(id string) error {
	return c.Covers(plan.RoutePrefix + strings.ToLower(id))
}

// CoversCluster returns an error unless the request owns a cluster. It doesn't reveal whether the cluster exists.
func (c *Call) CoversCluster(id string) error {
	if c.OwnsCluster(strings.ToLower(id)) {
		return nil
	}
	return c.Limited("it can't be used for the cluster %.80q", id)
}

// OwnFaults returns the faults of the keys that the token owns.
func OwnFaults(c *Call, faults []spec.Fault) []spec.Fault {
	return Only(faults, func(f spec.Fault) bool { return c.Owns(f.Key) })
}

// OwnMaintenance returns the maintenances that the token owns, or whose cluster it owns. It also returns a maintenance of the whole
// gateway, because that affects every route, but lists the admitted clients only if the token owns that maintenance.
func OwnMaintenance(c *Call, all []maintenance.MaintenanceStatus) []maintenance.MaintenanceStatus {
	own := Only(all, func(m maintenance.MaintenanceStatus) bool {
		return m.Cluster == "" || c.OwnsCluster(m.Cluster) || c.Owns(keyscope.MaintenanceKey+"/"+m.Cluster)
	})
	for i, m := range own {
		if m.Cluster == "" && !c.Owns(keyscope.MaintenanceKey) {
			own[i].Allow = nil
		}
	}
	return own
}

// NotReady replaces the reason why a node is not ready, which can name any cluster.
const NotReady = "the node is not ready; a token without --prefix shows why"
