// Package ipfilter refuses clients by their address.
package ipfilter

import (
	"cmp"
	"net/netip"
	"slices"

	"grapevine/gateway/errcode"
	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
)

// Filter decides which client addresses are accepted. It is immutable.
type Filter struct {
	allow []ranges // an address must be in each of them
	deny  ranges
}

// Add adds a list of allowed addresses, which is ignored if it is nil, and a list of denied ones.
func (f *Filter) Add(allow, deny []spec.CIDR) {
	if allow != nil {
		f.allow = append(f.allow, newRanges(allow))
	}
	f.deny = newRanges(deny, f.deny...)
}

// Step returns the step that refuses other clients, or the zero Step if all are accepted.
func (f *Filter) Step() exchange.Step {
	if len(f.allow) == 0 && len(f.deny) == 0 {
		return exchange.Step{}
	}
	return exchange.Step{Name: "client addresses", Request: f.check}
}

// check refuses the request if the client's address is not accepted, or unknown. In a dry run, it records the
// refusal but continues, so that Explain can describe the next steps.
func (f *Filter) check(x *exchange.Exchange) bool {
	client := x.Request.Client.Unmap().WithZone("") // ranges have no zones
	isListed := f.Accepts(client)
	if isListed && x.Request.Forwarded.Within(f.Allows) {
		return true
	}
	if isListed {
		x.Request.Forwarded.RefusedBy = "ipAllowList"
	}
	problem := errcode.ClientNotAllowed.Problem("Clients with this address are not allowed.")
	switch {
	case x.DryRun == nil:
		x.Fail(problem)
		return false
	case isListed:
		x.DryRun.Refuse(problem.Status, problem.Code, "The client "+x.Request.Forwarded.Explain(client, "ipAllowList")+".")
	case client.IsValid():
		x.DryRun.Refuse(problem.Status, problem.Code, "The client address "+client.String()+" is not allowed.")
	default:
		x.DryRun.Note("depends on the client's address")
	}
	return true
}

// Accepts reports whether a client is known and accepted. Its address must be unmapped, and have no zone.
func (f *Filter) Accepts(client netip.Addr) bool {
	return f.Allows(client) && client.IsValid() && !f.deny.contain(client)
}

// Allows is like Accepts, but considers only the lists of allowed addresses.
func (f *Filter) Allows(client netip.Addr) bool {
	for _, allowed := range f.allow {
		if !allowed.contain(client) {
			return false
		}
	}
	return true
}

// RefusesAll reports whether each range of a list is within a denied range, or outside an allow list.
func (f *Filter) RefusesAll(list []spec.CIDR) bool {
	for _, c := range list {
		clients := c.Prefix()
		denied, overlaps := f.deny.overlapping(clients)
		refused := overlaps && denied.Bits() <= clients.Bits()
		for _, allowed := range f.allow {
			_, overlaps := allowed.overlapping(clients)
			refused = refused || !overlaps
		}
		if !refused {
			return false
		}
	}
	return true
}

// ranges are sorted ranges of addresses that don't overlap.
type ranges []netip.Prefix

func newRanges(list []spec.CIDR, more ...netip.Prefix) (r ranges) {
	all := slices.Clone(more)
	for _, c := range list {
		all = append(all, c.Prefix())
	}
	slices.SortFunc(all, func(a, b netip.Prefix) int { return cmp.Or(a.Addr().Compare(b.Addr()), a.Bits()-b.Bits()) })
	for _, next := range all {
		if len(r) == 0 || !r[len(r)-1].Contains(next.Addr()) {
			r = append(r, next)
		}
	}
	return r
}

func (r ranges) contain(a netip.Addr) bool {
	i, found := slices.BinarySearchFunc(r, a, func(p netip.Prefix, a netip.Addr) int { return p.Addr().Compare(a) })
	return found || i > 0 && r[i-1].Contains(a)
}

// overlapping returns the first range that has an address of p.
func (r ranges) overlapping(p netip.Prefix) (netip.Prefix, bool) {
	i, _ := slices.BinarySearchFunc(r, p.Addr(), func(p netip.Prefix, a netip.Addr) int { return p.Addr().Compare(a) })
	for _, near := range r[max(i-1, 0):min(i+1, len(r))] {
		if near.Overlaps(p) {
			return near, true
		}
	}
	return netip.Prefix{}, false
}
