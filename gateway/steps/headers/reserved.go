package headers

import (
	"slices"

	"grapevine/gateway/auth/identity"
	"grapevine/gateway/exchange"
	"grapevine/gateway/plan"
)

// reserved removes headers that clients must not send, because backends trust these headers. They are the
// forwarding fields and the headers that identify the caller.
type reserved struct {
	tenant string // the header of gateway/config/tenancy, or ""
	// withheld are the removed headers that conditions still see.
	withheld *identity.Names
	// These functions report whether a field is removed: from the requests of clients, from the requests of trusted
	// proxies, from the requests of listed proxies, and from the trailers of all requests.
	ofClients, ofProxies, ofListed, trailers func(name []byte) bool
}

// reservedNames returns the names of the headers that identify the caller, beginning with builtIn.
func reservedNames(s *plan.Settings) []string {
	names := s.Identity.Reserved()
	if s.Tenancy != nil {
		names = append(names, s.Tenancy.HeaderName())
	}
	if c := s.HTTPS.ClientCertificates; c != nil {
		names = append(names, string(c.Header)) // nameClient sets it
	}
	return names
}

func newReserved(s *plan.Settings, withheld, passed *identity.Names) reserved {
	r := reserved{withheld: withheld}
	if s.Tenancy != nil {
		r.tenant = s.Tenancy.HeaderName()
	}
	found := identity.NewNames(slices.DeleteFunc(reservedNames(s), func(name string) bool { return passed.Has([]byte(name)) })...)
	r.trailers = found.Has
	r.ofClients = func(name []byte) bool { return forwardingField(name) || found.Has(name) }
	r.ofProxies = func(name []byte) bool { return isUnderscoreForm(name) || found.Has(name) }
	r.ofListed = r.ofProxies
	if s.Identity.TrustHeaders {
		// A proxy replaces only the spelling that it knows. Another one comes from its client.
		r.ofListed = func(name []byte) bool { return isUnderscoreForm(name) || found.Misspells(name) }
	}
	return r
}

// removeReserved removes the reserved headers and trailers from a request. trusted is set if its peer is in Trust.Forwarding,
// and listed if it is in Trust.Listed.
func (p *Policy) removeReserved(x *exchange.Exchange, trusted, listed bool) {
	r, req := &p.reserved, &x.Request
	if r.tenant != "" {
		req.TenantHeader = req.Fields.Joined(r.tenant)
	}
	removed := r.ofClients
	switch {
	case listed:
		removed = r.ofListed
	case trusted:
		removed = r.ofProxies
	}
	for i := range req.Fields {
		if removed(req.Fields[i].Name) { // rare
			if !trusted {
				p.noteForwarded(x, clientFields...)
			}
			r.withhold(req, req.Fields[i:])
			req.Fields.DelFunc(removed)
			break
		}
	}
	if req.Body != nil {
		req.ExcludeTrailers(r.trailers)
	}
}

func (r *reserved) withhold(req *exchange.Request, fields exchange.Fields) {
	for _, field := range fields {
		if r.withheld.Has(field.Name) && r.ofClients(field.Name) {
			req.Withheld.Append(field.Name, field.Value)
		}
	}
}
