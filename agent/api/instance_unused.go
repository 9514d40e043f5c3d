package api

import (
	"fmt"
	"slices"

	"grapevine/gateway"
	"grapevine/internal/feature/maintenanceservice"
	"grapevine/internal/keyscope"
	"grapevine/internal/operation"
	"grapevine/kv"
)

// whyUnused says why an instance of this node gets no requests, or returns "". A node without a gateway knows only the store.
func (a *API) whyUnused(c *operation.Call, key kv.Key) string {
	entry, there := a.Store.View().Get(key)
	if !there {
		return "gets no requests: it is no longer announced"
	}
	i := newInstance(entry, nil)
	switch {
	case a.isMaintained(i.Route):
		return "gets no requests until the maintenance ends; agent maintenance status shows it"
	case i.Weight == 0:
		return "gets no requests: its weight is 0"
	case a.Gateway == nil && i.State == "unhealthy":
		return "gets no requests while other instances are healthy: it reports that it is unhealthy"
	case a.Gateway == nil:
		return ""
	}
	node := a.BareNode().Name
	ctx, cancel := c.WithTimeout(a.WaitBound)
	defer cancel()
	if a.Gateway.WaitOwned(ctx, entry.Own.Owner, kv.OwnerMark{}) != nil {
		return "gets no requests yet from node " + node + ", which has not applied the change"
	}
	for _, s := range a.Gateway.Instances() {
		if s.Key == key && s.Use != "yes" {
			return fmt.Sprintf("gets no requests from node %s: %s", node, s.Why)
		}
	}
	return ""
}

// isMaintained reports whether a cluster, or the whole gateway, is under maintenance on this node.
func (a *API) isMaintained(cluster string) bool {
	if a.Gateway != nil {
		return slices.ContainsFunc(a.Gateway.Table().Maintenance(), func(m gateway.MaintenanceStatus) bool {
			return m.State == gateway.MaintenanceOn && maintenanceservice.Overlap(m.Cluster, cluster)
		})
	}
	return slices.ContainsFunc([]string{keyscope.MaintenanceKey, keyscope.MaintenanceKey + "/" + cluster}, func(key string) bool {
		entry, _ := a.Store.View().Get(kv.Key(key))
		window := readWindow(key, entry.Value)
		return window.IsOn(a.Now())
	})
}
