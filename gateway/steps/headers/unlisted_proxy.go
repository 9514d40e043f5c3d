package headers

import (
	"bytes"
	"net/netip"
	"unsafe"

	"grapevine/gateway/exchange"
)

// This file finds the addresses for exchange.Forwarded.

// clientFields are the headers in which proxies name their client. A proxy may set one of them and pass on the others as its
// client has sent them, so each one counts.
var clientFields = []string{forwardedFor, realIP, forwarded}

// sharedAddresses are used like private addresses, by clouds and VPNs (RFC 6598).
var sharedAddresses = netip.MustParsePrefix("100.64.0.0/10")

func isPublic(a netip.Addr) bool {
	return a.IsGlobalUnicast() && !a.IsPrivate() && !sharedAddresses.Contains(a)
}

// noteForwarded sets x.Request.Forwarded from these headers, if the client has a private address and is not a trusted proxy.
func (p *Policy) noteForwarded(x *exchange.Exchange, headers ...string) {
	req := &x.Request
	if client := req.Client.Unmap(); !client.IsValid() || isPublic(client) || p.trust.Forwarding.Includes(client) {
		return
	}
	found := x.Scratch()
	var previous netip.Addr
	for _, header := range headers {
		if address := p.lastPublic(req.Fields, header); address.IsValid() && address != previous {
			raw := address.As16()
			found = append(found, raw[:]...)
			previous = address
		}
	}
	req.Forwarded.Addresses = x.Keep(found)
}

// lastPublic returns the last public address in a header that is not a trusted proxy, or the zero Addr. Proxies append to the header,
// so a client on the internet can't write anything after its own address.
func (p *Policy) lastPublic(fields exchange.Fields, header string) (last netip.Addr) {
	for i := range fields {
		if !exchange.EqualName(fields[i].Name, header) {
			continue
		}
		for rest := fields[i].Value; len(rest) > 0; {
			var element []byte
			element, rest, _ = bytes.Cut(rest, []byte(","))
			if header == forwarded {
				element = parameterFor(element)
			}
			if address := addressIn(element); isPublic(address) && !p.trust.Forwarding.Includes(address) {
				last = address
			}
		}
	}
	return last
}

// parameterFor returns the value of the parameter "for" in an element of Forwarded (RFC 7239 §5.2), or nil.
func parameterFor(element []byte) []byte {
	for pair := range bytes.SplitSeq(element, []byte(";")) {
		if name, value, _ := bytes.Cut(bytes.TrimSpace(pair), []byte("=")); exchange.EqualName(name, "for") {
			return value
		}
	}
	return nil
}

// addressIn parses an address that may have quotes, brackets and a port, or returns the zero Addr. Unlike parseForwarded, it doesn't
// allocate for a valid address, or for a word such as "unknown".
func addressIn(text []byte) netip.Addr {
	text = bytes.Trim(text, " \t\"")
	if inner, ok := bytes.CutPrefix(text, []byte("[")); ok {
		text, _, _ = bytes.Cut(inner, []byte("]"))
	} else if bytes.Count(text, []byte(":")) == 1 {
		text, _, _ = bytes.Cut(text, []byte(":"))
	}
	text, _, _ = bytes.Cut(text, []byte("%")) // ranges have no zones
	if !bytes.ContainsAny(text, ".:") {
		return netip.Addr{}
	}
	address, _ := netip.ParseAddr(unsafe.String(unsafe.SliceData(text), len(text)))
	return address.Unmap()
}
