// Package dnsprovider creates and removes the TXT records of dns-01 challenges, with dynamic updates (RFC 2136) or the
// API of Cloudflare. Names are in lower case, and have no final dot.
package dnsprovider

import (
	"context"
	"strings"
	"time"
)

// TTL is the time to live of new records. It is the least that Cloudflare accepts.
const TTL = time.Minute

// Provider is a zone and the service that has it. It contains only settings and the node's Limiter, so that reflect.DeepEqual tells whether
// they have changed. It is safe for concurrent use.
type Provider struct {
	Zone    string
	Service Service
	// Resolvers are asked for CNAMEs, in this order. Each is HOST or HOST:PORT; empty: the name servers of /etc/resolv.conf.
	Resolvers []string
}

// Service changes the TXT records of a name in a zone. It leaves the name's other values alone, because other orders
// may need them. Errors contain no credentials. They are a *LimitError if the service has asked for a pause.
type Service interface {
	// Add also succeeds if the record exists.
	Add(ctx context.Context, zone, name, value string) error
	Remove(ctx context.Context, zone, name, value string) error
}

// InZone reports whether a name is the zone's or below it. The name may be a wildcard. A nil Provider has no names.
func (p *Provider) InZone(name string) bool {
	return p != nil && (name == p.Zone || strings.HasSuffix(name, "."+p.Zone))
}
