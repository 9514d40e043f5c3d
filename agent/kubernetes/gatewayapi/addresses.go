package gatewayapi

import (
	"net/netip"
	"slices"
)

// assignment is the address of a Gateway, or why it has none.
type assignment struct {
	address netip.Addr
	problem problem
	// internal keeps the Gateway off the shared address. It claims no hosts there, which a public Gateway may have too.
	internal bool
}

// assignAddresses gives each Gateway its own address. list begins with the oldest.
func assignAddresses(list []*gateway, ranges []netip.Prefix) []assignment {
	all, requests, taken := make([]assignment, len(list)), make([]netip.Addr, len(list)), map[netip.Addr]bool{}
	take := func(i int, a netip.Addr) bool {
		free := !taken[a] && slices.ContainsFunc(ranges, func(p netip.Prefix) bool { return isHostOf(p, a) })
		if free {
			all[i].address, taken[a] = a, true
		}
		return free
	}
	open := func(i int) bool { return all[i] == assignment{} }
	// Addresses in use come first, so that no Gateway can take another's by asking for it.
	for i, g := range list {
		requests[i], all[i].problem = g.request()
		if open(i) && len(g.Status.Addresses) > 0 {
			if has, err := netip.ParseAddr(g.Status.Addresses[0].Value); err == nil && (!requests[i].IsValid() || requests[i] == has) {
				take(i, has)
			}
		}
	}
	for i, request := range requests {
		if open(i) && request.IsValid() && !take(i, request) {
			all[i].problem = problemf("AddressNotUsable", "%s belongs to another Gateway, or is not in the ranges of --kubernetes-addresses.", request)
		}
	}
	i := 0
	for _, p := range ranges {
		for a := p.Masked().Addr(); p.Contains(a) && i < len(list); {
			if !open(i) {
				i++
			} else {
				take(i, a)
				a = a.Next()
			}
		}
	}
	why := "No address is left: add a range to --kubernetes-addresses, or delete another Gateway."
	if len(ranges) == 0 {
		why = "The controller has no address: it needs --kubernetes-publish-service, --kubernetes-publish or --kubernetes-addresses."
	}
	for i := range all {
		if open(i) {
			all[i].problem = problem{"AddressNotAssigned", why}
		}
	}
	return all
}

// isHostOf reports whether a is in p, and is neither the address of the network nor its broadcast address.
func isHostOf(p netip.Prefix, a netip.Addr) bool {
	return p.Contains(a) && (p.Bits() >= a.BitLen()-1 || a != p.Masked().Addr() && (a.Is6() || p.Contains(a.Next())))
}

const unsupportedAddress = "UnsupportedAddress"

// request returns the address that a Gateway asks for, or the zero Addr for any.
func (g *gateway) request() (netip.Addr, problem) {
	asked := g.Spec.Addresses
	if slices.ContainsFunc(asked, func(a address) bool { return a.Type != "" && a.Type != "IPAddress" }) {
		return netip.Addr{}, problem{unsupportedAddress, "Only addresses of the type IPAddress are supported."}
	}
	if len(asked) > 1 {
		return netip.Addr{}, problem{"AddressNotUsable", "A Gateway can have only one address."}
	}
	if len(asked) == 0 || asked[0].Value == "" {
		return netip.Addr{}, problem{}
	}
	a, err := netip.ParseAddr(asked[0].Value)
	if err != nil {
		return a, problemf("AddressNotUsable", "%q is not an IP address.", asked[0].Value)
	}
	return a, problem{}
}
