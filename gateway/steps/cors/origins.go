package cors

import (
	"bytes"
	"strings"

	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
)

// origins is a set of origins.
type origins struct {
	all      bool
	exact    []string
	patterns []pattern
}

// pattern is an origin with a wildcard for the beginning of the host, for the port, or for both.
type pattern struct {
	scheme string // such as "https://"
	// host is the whole host, or the part after the wildcard, which begins with a dot. It includes the port if anyPort
	// is false and the port is not the default of the scheme.
	host              string
	wildcard, anyPort bool
}

func newOrigins(list []spec.Origin) (set origins) {
	for _, origin := range list {
		if origin == "*" {
			return origins{all: true}
		}
		scheme, host, _ := strings.Cut(string(origin), "://")
		p := pattern{scheme: scheme + "://"}
		host, p.wildcard = strings.CutPrefix(host, "*")
		p.host, p.anyPort = strings.CutSuffix(host, ":*")
		if p.wildcard || p.anyPort {
			set.patterns = append(set.patterns, p)
		} else {
			set.exact = append(set.exact, string(origin))
		}
	}
	return set
}

// contain reports whether the set contains the origin that a browser has sent. Browsers send origins in lower case.
func (o *origins) contain(origin []byte) bool {
	if o.all {
		return true
	}
	for _, each := range o.exact {
		if string(origin) == each {
			return true
		}
	}
	for i := range o.patterns {
		if o.patterns[i].matches(origin) {
			return true
		}
	}
	return false
}

func (p *pattern) matches(origin []byte) bool {
	host, found := bytes.CutPrefix(origin, []byte(p.scheme))
	if !found {
		return false
	}
	if p.anyPort {
		host = withoutPort(host)
	}
	if !p.wildcard {
		return string(host) == p.host
	}
	below, found := bytes.CutSuffix(host, []byte(p.host))
	return found && len(below) > 0 && bytes.IndexFunc(below, notInName) < 0
}

// notInName reports whether a character can't be part of a host name, such as the characters that end a host in a URL.
// Browsers never send them in an origin.
func notInName(r rune) bool {
	return !('a' <= r && r <= 'z' || '0' <= r && r <= '9' || r == '-' || r == '.' || r == '_')
}

func withoutPort(host []byte) []byte {
	colon := bytes.LastIndexByte(host, ':')
	if colon < 0 || len(bytes.TrimLeft(host[colon+1:], "0123456789")) > 0 { // there is no port; the colon can be a part of an IPv6 address
		return host
	}
	return host[:colon]
}

// sameHost reports whether the page's origin has the same host and port as the request. A trusted proxy may have
// sent this host in X-Forwarded-Host. The scheme may differ, because the gateway doesn't always know the client's
// scheme.
func sameHost(origin []byte, r *exchange.Request) bool {
	_, host, found := bytes.Cut(origin, []byte("://"))
	if !found { // null
		return false
	}
	host = withoutDefaultPort(host)
	return bytes.EqualFold(host, withoutDefaultPort(r.Authority)) || exchange.ListContains(r.Fields.Get("X-Forwarded-Host"), host)
}

func withoutDefaultPort(host []byte) []byte {
	return bytes.TrimSuffix(bytes.TrimSuffix(host, []byte(":443")), []byte(":80"))
}
