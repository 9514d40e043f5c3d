package acme

import (
	"net"
	"net/netip"
	"slices"
	"strings"

	"grapevine/internal/base/xslices"
)

// Obtainable returns the hosts for which an ACME server can issue certificates. If directory is empty, the
// server is a public one, which issues no certificates for internal names.
func Obtainable(hosts []string, directory string) []string {
	return xslices.Without(hosts, func(host string) bool {
		if !isSubject(host) || net.ParseIP(host) != nil {
			return true
		}
		return directory == "" && !isPublic(host)
	})
}

// isSubject reports whether a certificate can have a name.
func isSubject(name string) bool {
	if name == "" || strings.HasPrefix(name, ".") || strings.HasSuffix(name, ".") {
		return false
	}
	if strings.Contains(name, "*") && !strings.HasPrefix(name+".", "*.") {
		return false
	}
	return !strings.ContainsAny(name, "()[]{}<> \t\n\"\\!@#$%^&|;'+=")
}

// isPublic reports whether a certificate from a public authority can have a name.
func isPublic(name string) bool {
	if !isSubject(name) || isInternal(name) {
		return false
	}
	if parent, wildcard := strings.CutPrefix(name, "*"); wildcard {
		return !strings.Contains(parent, "*") && strings.Count(parent, ".") > 1
	}
	return true
}

// isInternal reports whether a host, which may have a port, can't be reached from the internet.
func isInternal(host string) bool {
	name, _, err := net.SplitHostPort(host)
	if err != nil {
		name = strings.Trim(host, "[]")
	}
	name = strings.ToLower(strings.TrimSuffix(name, "."))
	address, err := netip.ParseAddr(name)
	if err != nil {
		hasSuffix := func(suffix string) bool { return strings.HasSuffix(name, suffix) }
		return name == "localhost" || slices.ContainsFunc([]string{".localhost", ".local", ".internal", ".home.arpa"}, hasSuffix)
	}
	address = address.Unmap()
	reserved := netip.MustParsePrefix("0.0.0.0/16").Contains(address) || netip.MustParsePrefix("::/7").Contains(address)
	return reserved || address.IsLoopback() || address.IsPrivate() || address.IsLinkLocalUnicast()
}
