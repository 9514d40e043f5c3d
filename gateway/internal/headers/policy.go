// Package headers has what the gateway does to the fields of every request: hop-by-hop, forwarding and reserved fields,
// the correlation id, Via and Max-Forwards.
package headers

import (
	"net/netip"
	"slices"

	"grapevine/gateway/exchange"
	"grapevine/gateway/identity"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
)

// Policy has the settings of a table for the fields of all requests. It is immutable.
type Policy struct {
	trust    Proxies
	reserved reserved
	via      bool // add Via to requests
}

// NewPolicy returns the policy of a table. routes counts the identity headers that its routes set. hasAuth is set if
// gateway/config/auth exists, valid or not. passed are the identity headers that clients can send.
func NewPolicy(s *plan.Settings, routes Setters, hasAuth bool, passed []string) Policy {
	p := Policy{trust: NewProxies(s.Headers.TrustedProxies), reserved: newReserved(s, unclaimed(routes, s, hasAuth), identity.NewNames(passed...)), via: s.Headers.Via == nil || *s.Headers.Via}
	p.trust.all = s.Headers.TrustAllProxies
	return p
}

// Trusting returns the policy with other trusted proxies.
func (p Policy) Trusting(proxies []spec.TrustedProxy, all bool) Policy {
	p.trust = NewProxies(proxies)
	p.trust.all = all
	return p
}

// Trusts reports whether the forwarding fields of a peer are used.
func (p *Policy) Trusts(peer netip.Addr) bool { return p.trust.Includes(peer) }

// Hides reports whether the conditions of routes never see a header.
func (p *Policy) Hides(name []byte) bool {
	return p.reserved.trailers(name) && !p.reserved.withheld.Has(name) && !p.reserved.trustsProxies
}

// Receive changes a request in the same way as the steps that run before the gateway chooses a route. It returns the
// changed request with its forwarding fields. All header fields are treated as if a trusted proxy had sent them.
func (p *Policy) Receive(req *exchange.Request) exchange.Request {
	req.Fields.DropHopByHop()
	p.reserved.remove(req, true)
	matched := exchange.Exchange{Request: *req}
	matched.Request.Fields, matched.Request.Withheld = slices.Concat(req.Fields, req.Withheld), nil
	p.useForwardedFields(&matched.Request)
	matched.Request.Client = req.Client
	stampForwarded(&matched)
	return matched.Request
}
