package upstream

import (
	"errors"
	"net/netip"

	"grapevine/gateway/exchange"
)

// A request waits in a queue, or because of hold. This file has what both must check again afterwards.

// Maintenance is implemented by maintenance.State.
type Maintenance interface {
	// Refuses reports whether the maintenance of a cluster keeps a client out. "" is the whole gateway.
	Refuses(cluster string, client netip.Addr) bool
	// TurnAway responds to a request because of a maintenance.
	TurnAway(x *exchange.Exchange, cluster string)
}

// errMaintenance means that a maintenance has begun while the request waited.
var errMaintenance = errors.New("the cluster is under maintenance")

// isUnderMaintenance reports whether a request that has waited must not be sent. A maintenance doesn't apply to requests
// for forward authentication.
func (c *Cluster) isUnderMaintenance(x *exchange.Exchange, w *Policy) bool {
	m := c.registry.Maintenance
	if m == nil || w.route == nil {
		return false
	}
	return m.Refuses("", x.Request.Client) || m.Refuses(c.ID, x.Request.Client)
}

// endWait follows a successful Exchange.BeginWait, and renews what may have expired since.
func endWait(x *exchange.Exchange) {
	x.EndWait()
	if x.OnRetry != nil {
		x.OnRetry(x)
	}
}
