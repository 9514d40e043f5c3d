package problemlist

import (
	"strings"

	"grapevine/agent/operation"
	"grapevine/gateway/plan"
	"grapevine/gateway/upstream"
	"grapevine/internal/base/finding"
	"grapevine/internal/base/xslices"
)

// standInAttention returns an entry for each service whose requests this node sends only to instances on drained hosts.
func (h *Handler) standInAttention(c *operation.Call, nodes []NodeStats) (all []Attention) {
	drained := map[string]string{} // the names by id
	for _, n := range nodes {
		if !n.DrainedSince.IsZero() && n.Live() {
			drained[n.ID] = n.Node
		}
	}
	if len(drained) == 0 || h.Gateway == nil {
		return nil
	}
	hostsByService := map[string]map[string]string{}
	for entry := range h.Store.View().Under(plan.InstancePrefix) {
		service, instance, _ := strings.Cut(strings.TrimPrefix(string(entry.Key), plan.InstancePrefix), "/")
		host := drained[string(entry.Own.Owner)]
		if host == "" || !c.OwnsCluster(service) {
			continue
		}
		if hostsByService[service] == nil {
			hostsByService[service] = map[string]string{}
		}
		hostsByService[service][instance] = host
	}
	for service, hostOf := range xslices.ByKey(hostsByService) {
		cluster, _ := h.Gateway.Table().Cluster(service)
		if hosts := standingIn(cluster.Destinations, hostOf); len(hosts) > 0 {
			cause := "no instance on another host can serve, so switching off " + listOf(hosts, len(hosts)) + " would now stop the service"
			a := newAttention(finding.DrainedHostNeeded, cause, service)
			a.Cluster = service
			all = append(all, a)
		}
	}
	return all
}

// standingIn returns the drained hosts whose instances get requests, or nil if another destination gets some too. hostOf has the
// names of these hosts by instance.
func standingIn(destinations []upstream.ForwardDestination, hostOf map[string]string) (hosts []string) {
	for _, d := range destinations {
		switch {
		case d.Use != upstream.UseYes: // a destination without requests neither stands in nor makes that needless
		case hostOf[d.Instance] == "":
			return nil
		default:
			hosts = append(hosts, hostOf[d.Instance])
		}
	}
	return xslices.Distinct(hosts)
}
