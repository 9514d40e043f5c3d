// Package netutil answers questions about network addresses and about the errors of connections.
package netutil

import (
	"net"
	"net/netip"
	"strings"
)

// IsLoopback reports whether a host, with or without a port, refers to this machine. Names other than localhost don't, because
// their owners control the addresses.
func IsLoopback(host string) bool {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	addr, err := netip.ParseAddr(strings.TrimSuffix(strings.TrimPrefix(host, "["), "]"))
	return err == nil && addr.IsLoopback() || strings.EqualFold(host, "localhost")
}

// Reaches reports whether a connection to an address arrives at a listener of this host. It recognizes only loopback addresses,
// the unspecified address and the listener's own.
func Reaches(to, listener netip.AddrPort) bool {
	host, own := to.Addr().Unmap().WithZone(""), listener.Addr().Unmap().WithZone("")
	return to.Port() == listener.Port() && (host == own || host.IsUnspecified() || own.IsUnspecified() && host.IsLoopback())
}

// DashboardURL returns where a browser finds the dashboard, given the address of a node's API. The API uses TLS unless it listens on
// a loopback address. It returns "" if the node has no such listener.
func DashboardURL(admin string) string {
	host, port, err := net.SplitHostPort(admin)
	switch {
	case err != nil:
		return ""
	case IsLoopback(host):
		return "http://" + admin + "/ui/"
	case host == "", net.ParseIP(host).IsUnspecified():
		return "https://localhost:" + port + "/ui/"
	}
	return "https://" + admin + "/ui/"
}
