package headers

import (
	"net/netip"

	"grapevine/gateway/spec"
)

// Trust defines what the peers of one listener may say about their clients.
type Trust struct {
	// Forwarding may send the forwarding fields, and decide whether a trace is recorded.
	Forwarding Proxies
	// Listed may also name the caller and the tenant, if the sections for them allow it. With trustAllProxies, every
	// client is a proxy, so that setting adds none here.
	Listed Proxies
	// Protocol may begin a connection with a header of the PROXY protocol.
	Protocol Proxies
	// AddressHeader is the header in which Forwarding sends the client's address, or "" for X-Forwarded-For.
	AddressHeader string
}

// NewTrust returns the trust of a listener, whose settings replace the settings of gateway/config/headers. own may be nil.
func NewTrust(section *spec.Headers, own *spec.Listener) Trust {
	listed, all, protocol := section.TrustedProxies, section.TrustAllProxies, section.ProxyProtocol
	if own != nil && (own.TrustedProxies != nil || own.TrustAllProxies) {
		listed, all = own.TrustedProxies, own.TrustAllProxies
	}
	if own != nil && own.ProxyProtocol != nil {
		protocol = own.ProxyProtocol
	}
	t := Trust{Listed: newProxies(listed), Protocol: newProxies(protocol), AddressHeader: string(section.ClientAddressHeader)}
	if own != nil && own.ClientAddressHeader != "" {
		t.AddressHeader = string(own.ClientAddressHeader)
	}
	t.Forwarding = Proxies{all: all, nets: t.Listed.nets}
	return t
}

// Proxies are the peers whose word about their clients counts. The zero value has none.
type Proxies struct {
	all  bool
	nets []netip.Prefix
}

func newProxies(listed []spec.TrustedProxy) (t Proxies) {
	for _, proxy := range listed {
		t.nets = append(t.nets, proxy.Nets()...)
	}
	return t
}

// Any reports whether there is a proxy.
func (t Proxies) Any() bool { return t.all || len(t.nets) > 0 }

// Includes reports whether peer is one of the proxies.
func (t Proxies) Includes(peer netip.Addr) bool {
	if t.all {
		return true
	}
	for _, net := range t.nets {
		if net.Contains(peer) {
			return true
		}
	}
	return false
}
