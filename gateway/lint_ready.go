package gateway

import (
	"fmt"
	"slices"

	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
)

// lintRequired finds the clusters in ready.require whose failure the node would not notice in time. Without active
// checks, only requests reveal a dead destination. concerns selects clusters by their id.
func (t *Table) lintRequired(concerns func(id string) bool) (found []spec.Fault) {
	for _, required := range t.plan.Settings.Ready.Require {
		id := string(required)
		if c := t.plannedCluster(id); c != nil && concerns(id) && isUnwatched(c) {
			found = append(found, spec.Fault{Key: readyKey, Field: "require", Value: id, Problem: fmt.Sprintf(
				"the node stays ready when this cluster's destinations are down, because nothing checks them: set health.active in %s%s", plan.ClusterPrefix, id)})
		}
	}
	return found
}

// plannedCluster is findCluster for a table that may not be compiled.
func (t *Table) plannedCluster(id string) *plan.Cluster {
	var named *plan.Cluster
	if v := t.plan.Verdicts.Get(plan.ClusterPrefix + id); v != nil {
		named = v.Cluster
	}
	if named != nil && named.HasOwnDestinations() {
		return named
	}
	if r := t.routes.Get(plan.RoutePrefix + id); r != nil && r.planned.Cluster != nil && r.planned.Cluster.ID == id {
		return r.planned.Cluster
	}
	return named
}

// isUnwatched reports whether a dead destination remains in a cluster as a healthy one. Announced instances leave with
// their process, and Kubernetes and Consul check those that they list.
func isUnwatched(c *plan.Cluster) bool {
	switch {
	case c.Policy.Health != nil && c.Policy.Health.Active != nil:
		return false
	case c.Discovery != nil:
		return c.Discovery.Spec.DNS != nil
	}
	return slices.ContainsFunc(c.Destinations, func(d plan.Destination) bool { return d.Instance == nil })
}
