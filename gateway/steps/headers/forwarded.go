package headers

import (
	"bytes"
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"grapevine/gateway/exchange"
)

// Forwarding fields. From an untrusted peer, they are removed in every spelling before the gateway sets its own.
const (
	forwardedFor   = "X-Forwarded-For"
	forwardedProto = "X-Forwarded-Proto"
	forwardedHost  = "X-Forwarded-Host"
	forwardedPort  = "X-Forwarded-Port"
	realIP         = "X-Real-Ip"
	forwarded      = "Forwarded" // RFC 7239
)

var forwardingFields = []string{forwardedFor, forwardedProto, forwardedHost, forwardedPort, realIP, forwarded, "X-Forwarded-Prefix", "X-Forwarded-Server"}

// SetForwarded determines the client and sets the forwarding fields for the backend. It also removes the reserved
// headers, in the same pass over the fields.
func (p *Policy) SetForwarded(x *exchange.Exchange) {
	req := &x.Request
	trusted := p.trust.Forwarding.Includes(req.Peer.Addr())
	if trusted {
		p.useForwardedFields(req)
		p.noteForwarded(x, cmp.Or(p.trust.AddressHeader, forwardedFor)) // an unlisted proxy may be in front of the peer
	}
	if own := p.trust.AddressHeader; own != "" { // backends may trust it too
		req.Fields.DelFunc(func(name []byte) bool {
			return exchange.SameField(name, own) && !(trusted && exchange.EqualName(name, own))
		})
	}
	p.removeReserved(x, trusted, trusted && p.trust.Listed.Includes(req.Peer.Addr()))
	if trusted || req.Client != req.Peer.Addr() {
		stampForwarded(x)
	} else {
		addForwarded(x)
	}
}

// addForwarded is like stampForwarded for a request that comes directly from its client, and so has no forwarding
// fields left.
func addForwarded(x *exchange.Exchange) {
	req := &x.Request
	if req.Client.IsValid() {
		address := x.Keep(req.Client.AppendTo(x.Scratch()))
		req.Fields.Add(forwardedFor, address)
		req.Fields.Add(realIP, address)
	}
	req.Fields.Add(forwardedProto, protoOf(req.Scheme))
	req.Fields.Add(forwardedHost, req.Authority)
	req.Fields.Add(forwardedPort, PortOf(req.Authority, req.Scheme))
}

// useForwardedFields reads the client's address and the scheme from the fields of a trusted peer. The client's
// address is the last one that is not a trusted proxy, because all addresses before it could be forged.
func (p *Policy) useForwardedFields(req *exchange.Request) {
	client, hops := p.clientIn(req, forwardedFor)
	if p.trust.AddressHeader != "" {
		client, _ = p.clientIn(req, p.trust.AddressHeader)
	}
	req.Client = client
	switch strings.ToLower(string(protoAt(elements(req.Fields.Values(forwardedProto)), hops))) {
	case "http", "ws": // Traefik writes ws and wss for WebSockets
		req.Scheme = "http"
	case "https", "wss":
		req.Scheme = "https"
	}
}

// clientIn returns the client's address in a header, and its position from the right. Without one, it returns
// req.Client and 0.
func (p *Policy) clientIn(req *exchange.Request, header string) (client netip.Addr, hops int) {
	client = req.Client
	for _, address := range slices.Backward(addresses(req.Fields.Values(header))) {
		client, hops = address, hops+1
		if !p.trust.Forwarding.Includes(address) {
			break
		}
	}
	return client, hops
}

// protoAt returns the scheme that belongs to the client, from a list to which each proxy may append one. hops is
// the position of the client's address from the right. If the list is shorter, it returns the first element.
func protoAt(list [][]byte, hops int) []byte {
	if len(list) == 0 {
		return nil
	}
	return list[max(len(list)-max(hops, 1), 0)]
}

// elements returns the elements of a list that may be spread over several fields.
func elements(values func(func([]byte) bool)) (list [][]byte) {
	for value := range values {
		for element := range bytes.SplitSeq(value, []byte(",")) {
			list = append(list, bytes.TrimSpace(element))
		}
	}
	return list
}

// addresses parses a list of addresses from right to left, up to the first invalid element. The elements to the
// left of an invalid one can't be trusted.
func addresses(values func(func([]byte) bool)) []netip.Addr {
	var chain []netip.Addr
	for _, text := range slices.Backward(elements(values)) {
		address, err := parseForwarded(string(text))
		if err != nil {
			break
		}
		chain = append(chain, address.Unmap())
	}
	slices.Reverse(chain)
	return chain
}

// parseForwarded parses an address of X-Forwarded-For, which may have a port or brackets.
func parseForwarded(text string) (netip.Addr, error) {
	if port, err := netip.ParseAddrPort(text); err == nil {
		return port.Addr(), nil
	}
	if inner, ok := strings.CutPrefix(text, "["); ok && strings.HasSuffix(inner, "]") {
		text = strings.TrimSuffix(inner, "]")
	}
	return netip.ParseAddr(text)
}

// stampForwarded sets the gateway's forwarding fields. It keeps the remaining fields of a trusted proxy and
// appends to the list of addresses.
func stampForwarded(x *exchange.Exchange) {
	req := &x.Request
	if peer := req.Peer.Addr(); peer.IsValid() {
		list := x.Scratch()
		for before := range req.Fields.Values(forwardedFor) {
			list = append(append(list, before...), ", "...)
		}
		req.Fields.Set(forwardedFor, x.Keep(peer.AppendTo(list)))
		req.Fields.Set(realIP, x.Keep(req.Client.AppendTo(x.Scratch())))
	}
	req.Fields.Set(forwardedProto, protoOf(req.Scheme))
	if !req.Fields.Has(forwardedHost) {
		req.Fields.Add(forwardedHost, req.Authority)
	}
	if !req.Fields.Has(forwardedPort) {
		req.Fields.Add(forwardedPort, PortOf(req.Authority, req.Scheme))
	}
}

// Shared values. They must not be modified.
var (
	protoHTTP, protoHTTPS = []byte("http"), []byte("https")
	portHTTP, portHTTPS   = []byte("80"), []byte("443")
)

func protoOf(scheme string) []byte {
	if scheme == "https" {
		return protoHTTPS
	}
	return protoHTTP
}

// PortOf returns the port of an authority, or the default port of the scheme. The result must not be modified.
func PortOf(authority []byte, scheme string) []byte {
	colon := bytes.LastIndexByte(authority, ':')
	if colon > bytes.LastIndexByte(authority, ']') && colon+1 < len(authority) {
		return authority[colon+1:]
	}
	if scheme == "https" {
		return portHTTPS
	}
	return portHTTP
}

// forwardingField reports whether name is a forwarding field. Names with "_" instead of "-" count too, because
// some backends treat them alike.
func forwardingField(name []byte) bool {
	if len(name) == 0 || name[0]|0x20 != 'x' && name[0]|0x20 != 'f' { // fast path for most names
		return false
	}
	for _, field := range forwardingFields {
		if exchange.SameField(name, field) {
			return true
		}
	}
	return false
}

func isUnderscoreForm(name []byte) bool {
	return bytes.IndexByte(name, '_') >= 0 && forwardingField(name)
}
