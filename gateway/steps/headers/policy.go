// Package headers has what the gateway does to the fields of every request: hop-by-hop, forwarding and reserved fields,
// the correlation id, Via and Max-Forwards.
package headers

import (
	"slices"

	"grapevine/gateway/auth/identity"
	"grapevine/gateway/exchange"
	"grapevine/gateway/plan"
)

// Policy has the settings of a table for the fields of all requests. It is immutable.
type Policy struct {
	trust    Trust
	reserved reserved
	via      bool // add Via to requests
}

// NewPolicy returns the policy of a table, which trusts no proxy. routes counts the identity headers that its routes
// set. hasAuth is set if gateway/config/auth exists, valid or not. passed are the identity headers that clients can send.
func NewPolicy(s *plan.Settings, routes Setters, hasAuth bool, passed []string) Policy {
	return Policy{reserved: newReserved(s, unclaimed(routes, s, hasAuth), identity.NewNames(passed...)), via: s.Headers.Via == nil || *s.Headers.Via}
}

// Trusting returns the policy for a listener.
func (p Policy) Trusting(trust Trust) Policy {
	p.trust = trust
	return p
}

// Hides reports whether the conditions of routes never see a header, unless a listed proxy may send it.
func (p *Policy) Hides(name []byte) bool {
	return p.reserved.trailers(name) && !p.reserved.withheld.Has(name)
}

// Receive changes a request in the same way as the steps that run before the gateway chooses a route. It returns the
// changed request with its forwarding fields. All header fields are treated as if a trusted proxy had sent them, but
// the client's address stays.
func (p *Policy) Receive(x *exchange.Exchange) exchange.Request {
	req := &x.Request
	req.Fields.DropHopByHop()
	p.noteForwarded(x, clientFields...)
	p.removeReserved(x, true, p.trust.Listed.Any())
	matched := exchange.Exchange{Request: *req}
	matched.Request.Fields, matched.Request.Withheld = slices.Concat(req.Fields, req.Withheld), nil
	p.useForwardedFields(&matched.Request)
	matched.Request.Client = req.Client
	stampForwarded(&matched)
	return matched.Request
}
