package gatewayapi

import (
	"iter"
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

func isWildcard(hostname string) bool { return strings.HasPrefix(hostname, "*") }

// hostAndWildcards yields a hostname, and then the wildcards that cover it, the most specific first.
func hostAndWildcards(hostname string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for name := hostname; yield(name); {
			_, domain, ok := strings.Cut(strings.TrimPrefix(name, "*."), ".")
			if !ok {
				return
			}
			name = "*." + domain
		}
	}
}

// listenerFor returns the most specific hostname of the socket's listeners that covers hostname.
func (s *socket) listenerFor(hostname string) string {
	for name := range hostAndWildcards(hostname) {
		if s.hostnames[name] {
			return name
		}
	}
	return ""
}
