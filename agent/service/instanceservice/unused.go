package instanceservice

import (
	"fmt"

	"grapevine/agent/operation"
	"grapevine/agent/service/maintenanceservice"
	"grapevine/gateway"
	"grapevine/kv"
)

// whyUnused says why an instance of this node gets no requests, or returns "". A node without a gateway knows only the store.
func (h *Handler) whyUnused(c *operation.Call, key kv.Key) string {
	entry, there := h.Store.View().Get(key)
	if !there {
		return "gets no requests: it is no longer announced"
	}
	i := newInstance(entry, nil)
	var table *gateway.Table
	if h.Gateway != nil {
		table = h.Gateway.Table()
	}
	node := c.Node.Name()
	switch {
	case i.Draining && h.drainedNodes()[i.OwnerID]:
		return "still drains, because its host is drained; end that with agent undrain --node " + node
	case maintenanceservice.Applies(i.Route, h.Store.View(), table, c.Node.Now()):
		return "gets no requests until the maintenance ends on node " + node + "; agent maintenance status shows it"
	case i.Weight == 0:
		return "gets no requests: its weight is 0"
	case h.Gateway == nil && i.State == "unhealthy":
		return "gets no requests while other instances are healthy: it reports that it is unhealthy"
	case h.Gateway == nil:
		return ""
	}
	ctx, cancel := c.WithTimeout(c.Node.WaitBound)
	defer cancel()
	if h.Gateway.WaitOwned(ctx, entry.Own.Owner, kv.OwnerMark{}) != nil {
		return "gets no requests yet from node " + node + ", which has not applied the change"
	}
	for _, s := range h.Gateway.Instances() {
		if s.Key == key && s.Use != "yes" {
			return fmt.Sprintf("gets no requests from node %s: %s", node, s.Why)
		}
	}
	return ""
}
