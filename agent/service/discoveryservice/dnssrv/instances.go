package dnssrv

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/miekg/dns"

	"grapevine/gateway/discovery"
)

// instances returns the list of the service with the given complete name. It notes unusable records in l.skipped.
func (l *lookup) instances(ctx context.Context, name string) ([]discovery.Instance, error) {
	found, response, err := l.records(ctx, name, dns.TypeSRV)
	if err != nil {
		return nil, err
	}
	if len(found) == 0 {
		return nil, l.checkAuthority(response, name)
	}
	records, weighted := rank(found)
	var list []discovery.Instance
	hosts, listed := l.hosts(ctx, records, response.Extra), map[string]bool{}
	for _, record := range records {
		i := discovery.Instance{Hostname: dns.CanonicalName(record.Target), Port: record.Port, Weight: max(int(record.Weight), 1), Priority: record.Priority}
		if record.Weight == 0 && weighted[record.Priority] {
			i.Status = discovery.Degraded
		}
		if record.Target == "." {
			l.skipped.Addf(`a record has the target ".", which means that the service is not available`)
			continue
		}
		if record.Port == 0 {
			l.skipped.Addf("the record for %s has port 0; correct or remove it", i.Hostname)
			continue
		}
		h := hosts[i.Hostname]
		l.ttl = min(l.ttl, h.ttl)
		if h.err != nil {
			l.skipped.Addf("the lookup of %s fails, so it keeps its last address, if any: %v", i.Hostname, h.err)
			list = append(list, i)
		} else if len(h.addresses) == 0 {
			l.skipped.Addf("the target %s has no address; add an A or AAAA record, or remove its SRV record", i.Hostname)
		}
		for _, address := range h.addresses {
			i.ID, i.Host = netip.AddrPortFrom(address, record.Port).String(), address.String()
			if !listed[i.ID] {
				listed[i.ID] = true
				list = append(list, i)
			}
		}
		if len(list) > discovery.MaxInstances {
			return nil, fmt.Errorf("more than %d instances", discovery.MaxInstances)
		}
	}
	slices.SortStableFunc(list, func(a, b discovery.Instance) int { return strings.Compare(a.ID, b.ID) })
	return list, nil
}

// rank returns the records, the preferred ones first. So the best record of an address counts, however
// the server has shuffled them. weighted contains the priorities that have a weight above 0.
func rank(found []dns.RR) (records []*dns.SRV, weighted map[uint16]bool) {
	weighted = map[uint16]bool{}
	for _, rr := range found {
		if record, ok := rr.(*dns.SRV); ok {
			records, weighted[record.Priority] = append(records, record), weighted[record.Priority] || record.Weight > 0 && record.Target != "."
		}
	}
	slices.SortFunc(records, func(a, b *dns.SRV) int {
		return cmp.Or(cmp.Compare(a.Priority, b.Priority), cmp.Compare(b.Weight, a.Weight), strings.Compare(dns.CanonicalName(a.Target), dns.CanonicalName(b.Target)))
	})
	return records, weighted
}
