package gateway

import (
	"grapevine/gateway/exchange"
	"grapevine/gateway/internal/errcode"
	"grapevine/gateway/internal/failure"
	"grapevine/gateway/ipfilter"
	"grapevine/gateway/spec"
)

// clientAddresses returns the step that refuses clients by their address. It uses the lists for all routes and the
// lists of the route.
func (c *compiler) clientAddresses(r *route, s *spec.Route) exchange.Step {
	all := c.plan.Settings.Access
	if all == nil {
		return exchange.Step{Name: "client addresses", Request: refuseAllClients}
	}
	var f ipfilter.Filter
	f.Add(all.IPAllowList, all.IPDenyList)
	f.Add(s.IPAllowList, s.IPDenyList)
	if r.guard != nil && len(s.Clients) > 0 { // the guard's condition, which had no part in choosing r
		f.Add(s.Clients, nil)
	}
	return f.Step()
}

func refuseAllClients(x *exchange.Exchange) bool {
	x.DryRun.GovernedBy("gateway/config/access; agent status lists its faults")
	failure.Unavailable(x, errcode.RouteQuarantined, "gateway/config/access is not valid, so all clients are refused.")
	return false
}
