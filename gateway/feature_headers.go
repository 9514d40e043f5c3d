package gateway

import (
	"fmt"
	"net/netip"

	"grapevine/gateway/identity"
	"grapevine/gateway/internal/headers"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
)

type headerTable struct {
	headers  headers.Policy
	proxied  headers.Proxies // peers whose connections may begin with a PROXY protocol header
	setters  headers.Setters // of the routes
	identity *identity.Headers
}

func (g *Gateway) headersFeature() feature {
	return feature{
		begin: func(c *compiler) {
			c.proxied, c.identity, c.setters = headers.NewProxies(c.plan.Settings.Headers.ProxyProtocol), newIdentity(c.plan), c.previous.setters
		},
		count: func(c *compiler, r *route, n int) {
			if c.setters.AddRoute(n, r.planned); r.replaced != nil {
				c.setters.AddRoute(n, r.replaced.planned)
			}
		},
		finish: func(c *compiler) {
			passed, _ := c.plan.PassedHeaders()
			c.headers = headers.NewPolicy(c.plan.Settings, c.setters, c.plan.Settings.Auth != nil || c.hasInvalidAuth(), passed)
		},
		lint: func(t *Table) []spec.Fault {
			_, removed := t.plan.PassedHeaders()
			return append(removed, t.lintTrust(plan.IdentityKey, "trustHeaders", t.plan.Settings.Identity.TrustHeaders)...)
		},
		lintRoute: (*Table).lintConditions,
		lintValue: lintOf(func(t *Table, key string, v *spec.Identity) []spec.Fault {
			return t.lintTrust(key, "trustHeaders", v.TrustHeaders)
		}),
	}
}

// newIdentity returns the headers that tell backends who the caller is.
func newIdentity(p *plan.Plan) *identity.Headers {
	s := &p.Settings.Identity
	var key []byte
	if s.Signed != nil {
		key = p.Material(s.Signed.Key)
	}
	return identity.NewHeaders(&s.Identity, s.Faulty, key)
}

// ProxyProtocol reports whether connections from peer may begin with a header of the PROXY protocol. Use it for
// http1.Server.ProxyProtocol.
func (g *Gateway) ProxyProtocol(peer netip.Addr) bool {
	return g.proxyProtocolOn(spec.ListenerHTTP, peer)
}

// lintTrust checks a setting that trusts headers of the listed proxies.
func (t *Table) lintTrust(key, field string, trusts bool) []spec.Fault {
	if !trusts || len(t.plan.Settings.Headers.TrustedProxies) > 0 {
		return nil
	}
	return []spec.Fault{{Key: key, Field: field, Problem: "has no effect: trustedProxies in gateway/config/headers lists no proxy"}}
}

// lintConditions finds conditions on headers that clients can't send.
func (t *Table) lintConditions(r *route) (found []spec.Fault) {
	for i, condition := range r.planned.Spec.Headers {
		absent := condition.Present != nil && !*condition.Present
		if !absent && t.headers.Hides([]byte(condition.Name)) {
			found = append(found, spec.Fault{Key: r.planned.Key, Field: fmt.Sprintf("headers[%d].name", i), Value: condition.Name, Problem: "is never met: clients can't send " +
				"this header, see trustHeaders in gateway/config/identity"})
		}
	}
	return found
}
