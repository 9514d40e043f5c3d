package dnssrv

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"time"

	"github.com/miekg/dns"

	"grapevine/agent/service/discoveryservice/watches"
)

// host is the result of looking up a target. No addresses and no error means that it has none.
type host struct {
	addresses []netip.Addr
	ttl       time.Duration
	err       error
}

// hosts looks up the targets of the usable records, by canonical name.
func (l *lookup) hosts(ctx context.Context, records []*dns.SRV, additional []dns.RR) map[string]host {
	var names []string
	for _, record := range records {
		if record.Target != "." && record.Port != 0 {
			names = append(names, dns.CanonicalName(record.Target))
		}
	}
	return watches.LookUpAll(ctx, names, func(ctx context.Context, name string) host { return l.host(ctx, name, additional) })
}

// host returns the result of the first server that has one, beginning with the server of l.
func (l *lookup) host(ctx context.Context, name string, additional []dns.RR) host {
	var failures []string
	for _, server := range append([]string{l.server}, l.later...) {
		own := lookup{dial: l.dial, server: server, fallback: l.fallback || len(failures) > 0, ttl: maxTTL}
		addresses, err := own.addresses(ctx, name, additional)
		if err == nil {
			return host{addresses: addresses, ttl: own.ttl}
		}
		failures = append(failures, fmt.Sprintf("DNS server %s: %v", server, err))
	}
	return host{ttl: retryAfter, err: errors.New(strings.Join(failures, "; "))}
}

// addresses returns the addresses of a name. An additional section with only IPv6 addresses is not enough, because a
// server may omit the others.
func (l *lookup) addresses(ctx context.Context, name string, additional []dns.RR) (addresses []netip.Addr, err error) {
	found := l.pick(additional, name, dns.TypeA)
	var response *dns.Msg
	for _, kind := range []uint16{dns.TypeA, dns.TypeAAAA} {
		if len(found) == 0 {
			if found, response, err = l.records(ctx, name, kind); err != nil {
				return nil, err
			}
		}
	}
	if len(found) == 0 {
		return nil, l.checkAuthority(response, name)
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
	return addresses, nil
}
