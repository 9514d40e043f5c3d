package effects

import (
	"fmt"

	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/internal/feature/requirement"
)

// bypassedMaintenance finds the routes that reach an address under maintenance through another cluster.
func bypassedMaintenance(c *Change) (found []effect) {
	const prefix = plan.MaintenanceKey + "/"
	closed := map[string]bool{}
	byEndpoint := map[string]string{}
	wide := c.touches(prefix)
	for key, v := range c.After.Verdicts.Under(prefix) {
		if !c.isOn(v) {
			continue
		}
		id := plan.MaintainedCluster(key)
		closed[id] = true
		cluster := plannedCluster(c.After, id)
		if cluster == nil { // it may have been renamed
			cluster = plannedCluster(c.Before, id)
		}
		if cluster == nil {
			continue
		}
		wide = wide || c.touches(plan.ClusterPrefix+id, plan.RoutePrefix+id)
		for _, d := range cluster.Destinations {
			byEndpoint[requirement.EndpointOf(d.Address)] = id
		}
	}
	if len(byEndpoint) == 0 {
		return nil
	}
	for r := range c.routes(wide) {
		for _, cluster := range r.Forwards() {
			for _, d := range cluster.Destinations {
				if id := byEndpoint[requirement.EndpointOf(d.Address)]; id != "" && !closed[cluster.ID] {
					problem := fmt.Sprintf("sends requests to an address of cluster %q, whose maintenance doesn't apply to cluster %q", id, cluster.ID)
					found = append(found, keyEffect(r.Key, problem, prefix+id))
				}
			}
		}
	}
	return found
}

// isMaintained reports whether a cluster, or the whole gateway, is under maintenance.
func (c *Change) isMaintained(p *plan.Plan, cluster string) bool {
	return c.isOn(p.Verdicts.Get(plan.MaintenanceKey)) || c.isOn(p.Verdicts.Get(plan.MaintenanceKey+"/"+cluster))
}

// isOn reports whether a maintenance, which may be nil, applies now.
func (c *Change) isOn(maintenance *plan.Verdict) bool {
	if maintenance == nil || maintenance.Good == nil {
		return false
	}
	m := maintenance.Good.Value.(*spec.Maintenance)
	return m.Enabled && (m.Until.IsZero() || m.Until.After(c.Now))
}
