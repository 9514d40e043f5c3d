// Package dnssrv finds the instances of a service in DNS SRV records (RFC 2782).
//
// # Names and servers
//
// A name is complete, such as _http._tcp.shop.example.com: search domains and the hosts file are not used. CNAME records
// are followed. The servers come from /etc/resolv.conf unless others are given. They are tried in order, with a timeout
// of 3 s for each query, which is sent again every second. A truncated response is requested again over TCP, which has
// room for 64 KiB. At most 32 services are looked up at the same time.
//
// A name is looked up again when the shortest TTL of its records ends, but after at least 1 s and at most 30 s.
//
// # Instances
//
// Each IPv4 address of a record's target is an instance with the record's port and weight. IPv6 addresses are used for
// targets without an IPv4 address, so that gateways without IPv6 can reach dual-stack targets. The ID is ADDRESS:PORT.
//
// Instances have the priority of their record. A record with weight 0 is degraded and has weight 1, unless all records of its
// priority have weight 0: these share equally.
//
// # Empty lists and errors
//
// The list is empty if the name does not exist or has no SRV record. A timeout, any other response code or a referral is an
// error. A record with the target ".", port 0 or a target without an address is left out, and one whose target can't be
// looked up is unresolved; both are reported as [discovery.EntryErrors]. After a server has failed, only an authoritative
// server can say that records are absent: a public resolver that is listed as a fallback doesn't know private names.
package dnssrv

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"time"

	"github.com/miekg/dns"

	"grapevine/agent/service/discoveryservice/watches"
	"grapevine/gateway/discovery"
	"grapevine/internal/base/sleep"
	"grapevine/internal/base/userinput"
)

const (
	minTTL     = time.Second      // protects the servers; Consul and dnsmasq use a TTL of 0 by default
	maxTTL     = 30 * time.Second // limits the delay of changes, as in gateway/upstream/resolver
	retryAfter = 3 * time.Second  // after the lookup of a target has failed
	maxLookups = 32
	resolvConf = "/etc/resolv.conf"
)

// Target selects a service.
type Target struct {
	Name string // of the SRV records, with or without the final dot
}

// Options are the settings of a source. The zero value is valid.
type Options struct {
	// Servers are IP addresses, each with an optional port. If it is empty, /etc/resolv.conf is read for each lookup.
	Servers []string
}

// Source implements [discovery.Source].
type Source struct {
	configured []string
	dial       dialFunc
	watches    *watches.Group
	lookups    watches.Slots
}

type dialFunc func(ctx context.Context, network, address string) (net.Conn, error)

// New returns a source. Its watches report an invalid server as an error.
func New(o Options) *Source {
	return &Source{configured: o.Servers, dial: new(net.Dialer).DialContext, watches: watches.NewGroup(), lookups: make(watches.Slots, maxLookups)}
}

// Watch implements [discovery.Source].
func (s *Source) Watch(target Target, report discovery.Report) (stop func()) {
	return s.watches.Go(func(ctx context.Context) {
		discovery.Follow(ctx, func(ctx context.Context) error {
			for {
				list, ttl, err := s.lookUp(ctx, target.Name)
				if _, valid := errors.AsType[discovery.EntryErrors](err); err != nil && !valid {
					return err
				}
				if ctx.Err() != nil { // it has made the lookups of targets fail
					return ctx.Err()
				}
				report(list, err)
				if !sleep.For(ctx, max(ttl, minTTL)) {
					return ctx.Err()
				}
			}
		}, func(err error) bool {
			report(nil, fmt.Errorf("SRV records of %q: %w", target.Name, err))
			return true
		})
	})
}

// Close implements [discovery.Source].
func (s *Source) Close() { s.watches.Close() }

// lookUp returns the list from the first server that provides the SRV records. The error may be discovery.EntryErrors.
func (s *Source) lookUp(ctx context.Context, name string) ([]discovery.Instance, time.Duration, error) {
	if _, ok := dns.IsDomainName(name); !ok || name == "." {
		return nil, 0, errors.New("not a DNS name; write it like _http._tcp.shop.example.com")
	}
	servers, err := s.servers()
	if err != nil {
		return nil, 0, err
	}
	if err := s.lookups.Take(ctx); err != nil {
		return nil, 0, err
	}
	defer s.lookups.Release()
	var failures []string
	for i, server := range servers {
		l := lookup{dial: s.dial, server: server, later: servers[i+1:], fallback: len(failures) > 0, ttl: maxTTL}
		list, err := l.instances(ctx, dns.Fqdn(name))
		if err == nil {
			return list, l.ttl, l.skipped.Err()
		}
		failures = append(failures, fmt.Sprintf("DNS server %s: %v", server, err))
	}
	return nil, 0, errors.New(strings.Join(failures, "; "))
}

func (s *Source) servers() ([]string, error) {
	if len(s.configured) > 0 {
		return withPorts(s.configured)
	}
	return serversIn(resolvConf)
}

func serversIn(file string) ([]string, error) {
	text, err := userinput.ReadFile(file, 1<<20)
	if err != nil {
		return nil, err
	}
	config, err := dns.ClientConfigFromReader(bytes.NewReader(text))
	if err != nil || len(config.Servers) == 0 {
		return nil, fmt.Errorf("%s: %w", file, cmp.Or(err, errors.New("no nameserver is listed")))
	}
	return withPorts(config.Servers)
}

func withPorts(servers []string) (addresses []string, err error) {
	for _, server := range servers {
		if ip, err := netip.ParseAddr(server); err == nil {
			server = netip.AddrPortFrom(ip, 53).String()
		}
		if _, err := netip.ParseAddrPort(server); err != nil {
			return nil, fmt.Errorf("DNS server %q: must be an IP address with an optional port, such as 192.0.2.1:53", server)
		}
		addresses = append(addresses, server)
	}
	return addresses, nil
}
