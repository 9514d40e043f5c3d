package api

import (
	"fmt"

	"grapevine/agent/operation"
	"grapevine/agent/service/maintenanceservice"
	"grapevine/gateway"
	"grapevine/kv"
)

// whyUnused says why an instance of this node gets no requests, or returns "". A node without a gateway knows only the store.
func (a *API) whyUnused(c *operation.Call, key kv.Key) string {
	entry, there := a.Store.View().Get(key)
	if !there {
		return "gets no requests: it is no longer announced"
	}
	i := newInstance(entry, nil)
	var table *gateway.Table
	if a.Gateway != nil {
		table = a.Gateway.Table()
	}
	node := a.BareNode().Name
	switch {
	case maintenanceservice.Applies(i.Route, a.Store.View(), table, a.Now()):
		return "gets no requests until the maintenance ends on node " + node + "; agent maintenance status shows it"
	case i.Weight == 0:
		return "gets no requests: its weight is 0"
	case a.Gateway == nil && i.State == "unhealthy":
		return "gets no requests while other instances are healthy: it reports that it is unhealthy"
	case a.Gateway == nil:
		return ""
	}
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
