package dnssrv

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/miekg/dns"

	"grapevine/internal/discovery"
)

// instances returns the list of the service with the given complete name.
func (l *lookup) instances(ctx context.Context, name string) ([]discovery.Instance, error) {
	found, response, err := l.records(ctx, name, dns.TypeSRV)
	if err != nil {
		return nil, err
	}
	if len(found) == 0 && l.fallback && !response.Authoritative {
		return nil, fmt.Errorf("knows no records, but is only a fallback and not authoritative for %s", name)
	}
	records, weighted := rank(found)
	var list []discovery.Instance
	addresses, listed := map[string][]netip.Addr{}, map[string]bool{}
	for _, record := range records {
		host := dns.CanonicalName(record.Target)
		if record.Port == 0 {
			return nil, fmt.Errorf("the record for %s has port 0; correct or remove it", host)
		}
		if addresses[host] == nil {
			if addresses[host], err = l.addresses(ctx, host, response.Extra); err != nil {
				return nil, err
			}
		}
		status := discovery.Healthy
		if record.Weight == 0 && weighted[record.Priority] {
			status = discovery.Degraded
		}
		for _, address := range addresses[host] {
			if id := netip.AddrPortFrom(address, record.Port).String(); !listed[id] {
				listed[id] = true
				list = append(list, discovery.Instance{ID: id, Host: address.String(), Port: record.Port, Weight: max(int(record.Weight), 1), Priority: record.Priority, Status: status})
			}
		}
		if len(list) > discovery.MaxInstances {
			return nil, fmt.Errorf("more than %d instances", discovery.MaxInstances)
		}
	}
	slices.SortFunc(list, func(a, b discovery.Instance) int { return strings.Compare(a.ID, b.ID) })
	return list, nil
}

// rank returns the records that have a target, the preferred ones first. So the best record of an address counts, however
// the server has shuffled them. weighted contains the priorities that have a weight above 0.
func rank(found []dns.RR) (records []*dns.SRV, weighted map[uint16]bool) {
	weighted = map[uint16]bool{}
	for _, rr := range found {
		if record, ok := rr.(*dns.SRV); ok && record.Target != "." {
			records, weighted[record.Priority] = append(records, record), weighted[record.Priority] || record.Weight > 0
		}
	}
	slices.SortFunc(records, func(a, b *dns.SRV) int {
		return cmp.Or(cmp.Compare(a.Priority, b.Priority), cmp.Compare(b.Weight, a.Weight))
	})
	return records, weighted
}

// addresses returns at least one address of host. An additional section with only IPv6 addresses is not enough, because a
// server may omit the others.
func (l *lookup) addresses(ctx context.Context, host string, additional []dns.RR) (addresses []netip.Addr, err error) {
	found := l.pick(additional, host, dns.TypeA)
	for _, kind := range []uint16{dns.TypeA, dns.TypeAAAA} {
		if len(found) == 0 {
			if found, _, err = l.records(ctx, host, kind); err != nil {
				return nil, fmt.Errorf("address of %s: %w", host, err)
			}
		}
	}
	for _, rr := range found {
		var ip []byte
		switch rr := rr.(type) {
		case *dns.A:
			ip = rr.A
		case *dns.AAAA:
			ip = rr.AAAA
		}
		if address, ok := netip.AddrFromSlice(ip); ok {
			addresses = append(addresses, address.Unmap())
		}
	}
	if len(addresses) == 0 {
		return nil, fmt.Errorf("the target %s has no address; add an A or AAAA record, or remove its SRV record", host)
	}
	return addresses, nil
}
