// Package dnsprovider creates and removes the TXT records of dns-01 challenges, with dynamic updates (RFC 2136) or the
// API of Cloudflare.
package dnsprovider

import "strings"

// Provider changes the records of one zone. It has only settings, so that reflect.DeepEqual tells whether they have
// changed. It is safe for concurrent use.
type Provider struct {
	// Zone is in lower case, without a final dot.
	Zone string
}

// InZone reports whether a name is the zone's or below it. The name is in lower case, has no final dot, and may be a
// wildcard. A nil Provider has no names.
func (p *Provider) InZone(name string) bool {
	return p != nil && (name == p.Zone || strings.HasSuffix(name, "."+p.Zone))
}
