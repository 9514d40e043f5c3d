package exchange

import (
	"net/netip"
	"strings"
)

// Forwarded has the public addresses for which a request's client says that it forwards the request, if that client has a private
// address and is not a trusted proxy. Such a client is probably a load balancer, so its own address must not be enough for a list
// of allowed clients. The addresses can be forged, so they never admit a request. A nil *Forwarded has none.
type Forwarded struct {
	// Addresses has 16 bytes for each address, as in netip.Addr.As16.
	Addresses []byte
	// RefusedBy is the field whose list has the client's address, but not all of Addresses, or "".
	RefusedBy string
}

const addressSize = 16

// Within reports whether the function allows all addresses.
func (f *Forwarded) Within(allowed func(netip.Addr) bool) bool {
	if f == nil {
		return true
	}
	for rest := f.Addresses; len(rest) > 0; rest = rest[addressSize:] {
		if !allowed(netip.AddrFrom16([addressSize]byte(rest)).Unmap()) {
			return false
		}
	}
	return true
}

// Explain says why a list that has the address of client doesn't admit the request. field is the name of the list.
func (f *Forwarded) Explain(client netip.Addr, field string) string {
	var all []string
	f.Within(func(a netip.Addr) bool {
		all = append(all, a.String())
		return true
	})
	return client.String() + " forwards the request for " + strings.Join(all, " and ") + ", which " + field +
		" must list too; if it is a load balancer, add it to trustedProxies"
}
