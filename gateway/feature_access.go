package gateway

import (
	"strings"

	"grapevine/gateway/auth/credentials"
	"grapevine/gateway/auth/ipfilter"
	"grapevine/gateway/errcode"
	"grapevine/gateway/errcode/failure"
	"grapevine/gateway/exchange"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/gateway/steps/cors"
	"grapevine/internal/base/escape"
	"grapevine/internal/base/finding"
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

func (g *Gateway) corsFeature() feature {
	return feature{
		begin: func(c *compiler) { c.cors = cors.New(c.plan.Settings.CORS) },
		route: func(c *compiler, r, _ *route) {
			if r.cors = c.cors; r.planned.CORS() != nil {
				r.cors = cors.New(r.planned.CORS())
			}
		},
	}
}

func (g *Gateway) credentialsFeature() feature {
	g.credentials = credentials.NewChecker()
	g.credentials.SetClock(g.options.Now)
	return feature{
		install: func(t *Table) {
			changed := map[string]*spec.Consumer{}
			for c := range t.plan.Since(g.live) {
				if strings.HasPrefix(c.Key, plan.ConsumerPrefix) {
					changed[plan.IDOf(c.Key)] = t.plan.ConsumerOf(c.Key, c.Now)
				}
			}
			g.credentials.Change(changed)
		},
	}
}

func (c *compiler) credentialsStep(r *route, s *spec.Route) exchange.Step {
	if r.credentials != nil {
		return *r.credentials
	}
	return c.gateway.credentials.Step(r.id, s.Credentials)
}

// ConsumerAlarms returns alarms for the consumers that may use any route, or act for any tenant, without saying so. Tenants count only
// if tokens are bound to theirs.
func (g *Gateway) ConsumerAlarms() (alarms finding.Alarms) {
	if names := g.credentials.WithoutRoutes(); len(names) > 0 {
		alarms.Add(finding.ConsumerWithoutRoutes, "consumers without routes can use every route, also later ones: %s", escape.CutList(names, 5))
	}
	if t := g.Table(); t == nil || !t.plan.Settings.Tenancy.BindsCallers() {
		return alarms
	}
	if names := g.credentials.WithoutTenant(); len(names) > 0 {
		alarms.Add(finding.ConsumerWithoutTenant, "consumers without a tenant can act for any tenant: %s", escape.CutList(names, 5))
	}
	return alarms
}

// FileConsumer returns the consumer that the configuration files define, or nil. A key in the store replaces it.
func (t *Table) FileConsumer(name string) *spec.Consumer { return t.plan.Static.Consumers[name] }
