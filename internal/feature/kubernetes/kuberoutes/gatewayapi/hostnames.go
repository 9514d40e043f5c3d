package gatewayapi

import (
	"strings"

	"grapevine/gateway/spec"
)

// A hostname is a name, a wildcard such as *.example.com, or "" for any host.

// isHostname reports whether s is a name or a wildcard in its canonical form, so that texts can be compared.
func isHostname(s string) bool {
	var h spec.Host
	return h.UnmarshalText([]byte(s)) == nil && string(h) == s
}

func hostsOf(hostname string) []spec.Host {
	if hostname == "" {
		return nil
	}
	return []spec.Host{spec.Host(hostname)}
}

// covers reports whether a matches all hosts that b matches.
func covers(a, b string) bool {
	return a == "" || a == b || a[0] == '*' && strings.HasSuffix(b, a[1:])
}

// intersect returns the hostname that matches what both match.
func intersect(a, b string) (_ string, ok bool) {
	if covers(a, b) {
		return b, true
	}
	return a, covers(b, a)
}

// listenerFor returns the most specific hostname of the socket's listeners that covers hostname.
func (s *socket) listenerFor(hostname string) string {
	for !s.hostnames[hostname] {
		_, domain, ok := strings.Cut(strings.TrimPrefix(hostname, "*."), ".")
		if !ok {
			return ""
		}
		hostname = "*." + domain
	}
	return hostname
}
