package instanceservice

import (
	"cmp"
	"net"

	"grapevine/agent/operation"
	"grapevine/gateway/announced/hostlocal"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
)

// Target is an instance in the format of Prometheus's HTTP service discovery.
type Target struct {
	Targets []string          `json:"targets" doc:"one element: the instance's host and port"`
	Labels  map[string]string `json:"labels" doc:"__scheme__, and __meta_grapevine_ with service, instance, node, version, region and state"`
}

// defaultPorts has the schemes of the addresses that Prometheus can scrape.
var defaultPorts = map[string]string{"http": "80", "https": "443"}

// Targets returns the announced instances that the client may see and that have a TCP address, by service and id. It leaves out those
// on the loopback addresses of other nodes, at which the client would reach something else.
func (h *Handler) Targets(c *operation.Call) []Target {
	targets, names, self := []Target{}, h.nodeNames(), h.NodeID()
	for entry := range h.Store.View().Under(plan.InstancePrefix) {
		i := newInstance(entry, names)
		address := spec.Address(i.Address)
		u := address.URL()
		port, isTCP := defaultPorts[u.Scheme]
		if !isTCP || (i.OwnerID != self && hostlocal.IsLoopback(address)) || !c.OwnsCluster(i.Route) {
			continue
		}
		targets = append(targets, Target{
			Targets: []string{net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), port))},
			Labels: map[string]string{
				"__scheme__":                u.Scheme,
				"__meta_grapevine_service":  i.Route,
				"__meta_grapevine_instance": i.Instance,
				"__meta_grapevine_node":     i.Owner,
				"__meta_grapevine_version":  i.Version,
				"__meta_grapevine_region":   i.region,
				"__meta_grapevine_state":    i.State,
			},
		})
	}
	return targets
}
