package discovery

import (
	"net/netip"
	"slices"
	"strings"

	"grapevine/internal/base/xslices"
)

// KeepAddresses returns found, in which the instances whose lookup has failed have the addresses of their hostnames in l.
// Instances without any address are left out. l may be nil. The addresses come from the list and not from the watch, so that they
// survive a takeover and a restart.
func (l *List) KeepAddresses(found []Instance) []Instance {
	if !slices.ContainsFunc(found, Instance.IsUnresolved) {
		return found
	}
	last := l.addressesByHostname()
	list := xslices.Without(found, Instance.IsUnresolved)
	for _, f := range found {
		if !f.IsUnresolved() {
			continue
		}
		for _, address := range last[shorten(f.Hostname, maxText)] {
			kept := f
			kept.Host = address.String()
			if kept.ID == "" {
				kept.ID = netip.AddrPortFrom(address, f.Port).String()
			}
			list = append(list, kept)
			if len(list) > 2*MaxInstances { // NewList rejects it
				return list
			}
		}
	}
	slices.SortStableFunc(list, func(a, b Instance) int { return strings.Compare(a.ID, b.ID) })
	return slices.CompactFunc(list, func(a, b Instance) bool { return a.ID == b.ID })
}

func (l *List) addressesByHostname() map[string][]netip.Addr {
	addresses := map[string][]netip.Addr{}
	if l == nil {
		return addresses
	}
	for _, i := range l.Instances() {
		if i.Hostname != "" && !slices.Contains(addresses[i.Hostname], i.Address.Addr()) {
			addresses[i.Hostname] = append(addresses[i.Hostname], i.Address.Addr())
		}
	}
	return addresses
}
