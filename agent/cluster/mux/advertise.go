package mux

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"
)

// Reachable finds the address at which others can reach this node. The zero value uses the operating system.
type Reachable struct {
	// Route returns the source address of packets to an address, host:port.
	Route func(address string) (netip.Addr, error)
	// Local returns the addresses of this host.
	Local func() ([]netip.Addr, error)
	// Lookup returns the IP addresses of a name.
	Lookup func(ctx context.Context, host string) ([]string, error)
	// Former is the address that the node has advertised before, if any. Find accepts it even if it belongs to a bridge for containers.
	Former netip.Addr
}

// Advertised is an address, and how it was found.
type Advertised struct {
	Address netip.AddrPort
	How     string // for people, such as "the way to 10.0.0.5:7946"
}

// Find returns the address to advertise. That is the wanted one (IP or IP:port, or ""), else the address on
// which the node listens. If it listens on all addresses, it is the source address of packets to the seeds, else
// the best address of the host that others may reach. Seeds are host:port. Find returns an error for an address
// that can't work.
func (r Reachable) Find(listen netip.AddrPort, wanted string, seeds []string) (Advertised, error) {
	if wanted != "" {
		address, err := parseWanted(wanted, listen.Port())
		if err == nil {
			err = r.checkLoopback(address.Addr(), seeds, "other nodes can't reach this node there; advertise an address that they can reach")
		}
		if err != nil {
			return Advertised{}, fmt.Errorf("--advertise %q: %w", wanted, err)
		}
		return Advertised{address, "--advertise"}, nil
	}
	if !listen.Addr().IsUnspecified() {
		if err := r.checkLoopback(listen.Addr(), seeds, "nodes on other hosts can't reach this node there; listen with --gossip 0.0.0.0:7946, or set --advertise to an address that they can reach"); err != nil {
			return Advertised{}, fmt.Errorf("--gossip %s: %w", listen, err)
		}
		return Advertised{unmap(listen), "--gossip"}, nil
	}
	ip, how, err := r.detect(seeds)
	if err != nil {
		return Advertised{}, err
	}
	return Advertised{netip.AddrPortFrom(ip, listen.Port()), how}, nil
}

// IsLocal reports whether an interface of this host has an address.
func (r Reachable) IsLocal(ip netip.Addr) (bool, error) {
	local := r.Local
	if local == nil {
		local = systemLocal
	}
	addresses, err := local()
	return slices.ContainsFunc(addresses, func(a netip.Addr) bool { return a.Unmap() == ip.WithZone("") }), err
}

func unmap(a netip.AddrPort) netip.AddrPort { return netip.AddrPortFrom(a.Addr().Unmap(), a.Port()) }

func parseWanted(wanted string, port uint16) (netip.AddrPort, error) {
	address, err := netip.ParseAddrPort(wanted)
	if err != nil {
		ip, ipErr := netip.ParseAddr(strings.Trim(wanted, "[]"))
		if ipErr != nil {
			return netip.AddrPort{}, errors.New("want an IP address with or without a port, such as 10.0.0.5:7946: a name may resolve differently on each host")
		}
		address = netip.AddrPortFrom(ip, port)
	}
	address = unmap(address)
	switch ip := address.Addr(); {
	case ip.IsUnspecified():
		return netip.AddrPort{}, errors.New("means every address of the host; advertise one of them")
	case ip.IsMulticast() || ip == netip.AddrFrom4([4]byte{255, 255, 255, 255}):
		return netip.AddrPort{}, errors.New("is not the address of a single host")
	case address.Port() == 0:
		return netip.AddrPort{}, errors.New("other nodes can't connect to port 0")
	}
	return address, nil
}

// checkLoopback rejects a loopback address if a seed is on another host.
func (r Reachable) checkLoopback(ip netip.Addr, seeds []string, why string) error {
	if !ip.Unmap().IsLoopback() {
		return nil
	}
	for _, seed := range seeds {
		if !r.isLoopback(seed) {
			return fmt.Errorf("is a loopback address, but this node is to join %s: %s", seed, why)
		}
	}
	return nil
}

func (r Reachable) isLoopback(address string) bool {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		host = address
	}
	if ip, err := netip.ParseAddr(host); err == nil || host == "localhost" {
		return err != nil || ip.Unmap().IsLoopback()
	}
	lookup := r.Lookup
	if lookup == nil {
		lookup = net.DefaultResolver.LookupHost
	}
	ctx, cancel := context.WithTimeout(context.Background(), lookupTime)
	defer cancel()
	ips, err := lookup(ctx, host)
	return err == nil && !slices.ContainsFunc(ips, func(ip string) bool { return !r.isLoopback(ip) })
}

const lookupTime = 2 * time.Second

// detect selects one of the host's addresses.
func (r Reachable) detect(seeds []string) (netip.Addr, string, error) {
	route, local := r.Route, r.Local
	if route == nil {
		route = systemRoute
	}
	if local == nil {
		local = r.withoutBridges
	}
	var errs []error
	var loopback netip.Addr
	var how string
	for _, seed := range seeds {
		ip, err := route(seed)
		switch {
		case err != nil || ip.IsUnspecified():
			errs = append(errs, err)
		case !ip.IsLoopback():
			return ip.Unmap(), "the way to " + seed, nil
		case !loopback.IsValid(): // the seeds can include this host, whose name Debian resolves to 127.0.1.1
			loopback, how = ip.Unmap(), "the way to "+seed
		}
	}
	if loopback.IsValid() {
		return loopback, how, nil
	}
	addresses, err := local()
	if err != nil {
		return netip.Addr{}, "", errors.Join(append(errs, fmt.Errorf("addresses of this host: %w; set --advertise to an address that other nodes can reach", err))...)
	}
	if ip := best(addresses); ip.IsValid() {
		return ip, "an interface of this host", nil
	}
	return netip.Addr{}, "", errors.Join(append(errs, errors.New("this host has no address; set --advertise to an address that other nodes can reach"))...)
}

// systemRoute uses the routing table: connecting a UDP socket sends nothing.
func systemRoute(address string) (netip.Addr, error) {
	conn, err := net.Dial("udp", address)
	if err != nil {
		return netip.Addr{}, err
	}
	defer conn.Close()
	return conn.LocalAddr().(*net.UDPAddr).AddrPort().Addr(), nil
}

func systemLocal() ([]netip.Addr, error) { return parseAddresses(net.InterfaceAddrs()) }

func parseAddresses(list []net.Addr, err error) ([]netip.Addr, error) {
	if err != nil {
		return nil, err
	}
	var addresses []netip.Addr
	for _, a := range list {
		if prefix, err := netip.ParsePrefix(a.String()); err == nil {
			addresses = append(addresses, prefix.Addr())
		}
	}
	return addresses, nil
}

// best returns the first private IPv4 address, else the first other IPv4 address, else the first IPv6 address,
// else loopback. It ignores link-local addresses, because they need a zone, which differs on each host.
func best(addresses []netip.Addr) (found netip.Addr) {
	rank := 0
	for _, ip := range addresses {
		if r := rankOf(ip.Unmap()); r > rank {
			found, rank = ip.Unmap(), r
		}
	}
	return found
}

func rankOf(ip netip.Addr) int {
	switch {
	case ip.IsLinkLocalUnicast() || ip.IsMulticast() || ip.IsUnspecified() || !ip.IsValid():
		return 0
	case ip.IsLoopback():
		return 1
	case ip.Is6():
		return 2
	case !ip.IsPrivate():
		return 3
	}
	return 4
}
