package gateway

import (
	"net/netip"
	"slices"

	"grapevine/gateway/auth/identity"
	"grapevine/gateway/exchange"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/gateway/steps/headers"
)

type headerTable struct {
	headers  headers.Policy
	trust    headers.Trust   // which proxies the listener trusts; set by useTrust
	setters  headers.Setters // of the routes
	identity *identity.Headers
}

func (g *Gateway) headersFeature() feature {
	return feature{
		begin: func(c *compiler) {
			c.identity, c.setters = newIdentity(c.plan), c.previous.setters
		},
		count: func(c *compiler, r *route, n int) {
			if c.setters.AddRoute(n, r.planned); r.replaced != nil {
				c.setters.AddRoute(n, r.replaced.planned)
			}
		},
		finish: func(c *compiler) {
			passed, _ := c.plan.PassedHeaders()
			c.headers = headers.NewPolicy(c.plan.Settings, c.setters, c.plan.Settings.Auth != nil || c.hasInvalidAuth(), passed)
			c.useTrust(nil)
		},
	}
}

// useTrust applies the trust of a listener to all that depends on it. own may be nil.
func (t *Table) useTrust(own *spec.Listener) {
	t.trust = headers.NewTrust(&t.plan.Settings.Headers, own)
	t.headers, t.tracer = t.headers.Trusting(t.trust), t.newTracer()
}

// fromListedProxy implements tenancy.Options.FromProxy. A dry run counts as a request of a listed proxy, if there is one.
func fromListedProxy(x *exchange.Exchange) bool {
	t := tableOf(x)
	if x.DryRun != nil {
		return t.trust.Listed.Any()
	}
	return t.trust.Listed.Includes(x.Request.Peer.Addr())
}

// trustingListeners returns the listeners whose own proxies may send identity headers.
func (t *Table) trustingListeners() (names []string) {
	for name, l := range t.plan.Settings.Listeners {
		if t.plan.Settings.Identity.TrustHeaders && l.Spec != nil && len(l.Spec.TrustedProxies) > 0 {
			names = append(names, string(name))
		}
	}
	slices.Sort(names)
	return names
}

// newIdentity returns the headers that tell backends who the caller is.
func newIdentity(p *plan.Plan) *identity.Headers {
	s := &p.Settings.Identity
	return identity.NewHeaders(&s.Identity, s.Faulty, p.SigningKey())
}

// ProxyProtocol reports whether connections from peer may begin with a header of the PROXY protocol. Use it for
// http1.Server.ProxyProtocol.
func (g *Gateway) ProxyProtocol(peer netip.Addr) bool {
	return g.proxyProtocolOn(spec.ListenerHTTP, peer)
}
