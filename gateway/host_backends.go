package gateway

import (
	"context"
	"net"
	"net/netip"
	"slices"

	"grapevine/gateway/spec"
	"grapevine/gateway/upstream"
	"grapevine/gateway/upstream/resolver"
	"grapevine/internal/base/xslices"
)

// HostBackend is a destination that may run on a host, and a cluster that uses it.
type HostBackend struct {
	Address spec.Address `json:"address" doc:"the destination's address"`
	Cluster string       `json:"cluster" doc:"the id of the cluster or route"`
}

// BackendsAt returns the destinations in use that are at the addresses of a node's host, accept a connection, and are not
// announced by that node. It connects only to destinations of this gateway.
func (g *Gateway) BackendsAt(ctx context.Context, node string, addresses []netip.Addr) []HostBackend {
	backends := g.backendsInUse(node)
	found := make([]HostBackend, len(backends))
	inParallel(len(backends), func(i int) {
		if b := backends[i]; g.listensAt(ctx, b.Address, addresses) {
			found[i] = b
		}
	})
	return xslices.Except(found, HostBackend{})
}

// backendsInUse returns the network addresses that get requests, except those that a node has announced.
func (g *Gateway) backendsInUse(node string) (backends []HostBackend) {
	skipped := map[string]bool{}
	for _, i := range g.Instances() {
		if string(i.Owner) == node {
			skipped[i.Address] = true
		}
	}
	table := g.Table()
	for _, c := range table.Clusters() {
		if table.isClosedByMaintenance(c.ID) {
			continue
		}
		for _, d := range c.Destinations {
			address := spec.Address(d.Address)
			_, isSocket := address.Socket()
			_, isTunnel := address.Tunnel()
			isUsed := d.Use != upstream.UseNo && d.Health != "unhealthy"
			if isUsed && !isSocket && !isTunnel && !skipped[d.Address] {
				skipped[d.Address] = true
				backends = append(backends, HostBackend{address, c.ID})
			}
		}
	}
	return backends
}

// listensAt reports whether a backend accepts a connection at one of the addresses.
func (g *Gateway) listensAt(ctx context.Context, backend spec.Address, addresses []netip.Addr) bool {
	ctx, cancel := context.WithTimeout(ctx, upstream.ConnectWithin)
	defer cancel()
	host, port := upstream.HostPort(backend.URL())
	for _, ip := range g.lookUp(ctx, host) {
		if !slices.Contains(addresses, ip.Unmap()) {
			continue
		}
		if conn, err := g.DialContext(ctx, "tcp", net.JoinHostPort(ip.Unmap().String(), port)); err == nil {
			conn.Close()
			return true
		}
	}
	return false
}

// lookUp returns the IP addresses of a destination's host, as the connections of requests would find them.
func (g *Gateway) lookUp(ctx context.Context, host string) []netip.Addr {
	if ip, err := netip.ParseAddr(host); err == nil {
		return []netip.Addr{ip}
	}
	names := g.options.Resolver
	if names == nil {
		names = resolver.System{}
	}
	ips, _, _ := names.Lookup(ctx, host) // a name without an address serves nobody
	return ips
}
