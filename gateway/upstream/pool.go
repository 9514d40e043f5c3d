package upstream

import (
	"context"
	"net"
	"strings"
	"sync/atomic"
	"unique"

	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
	"grapevine/gateway/upstream/tlsclient"
)

// transport sends exchanges to one address, see http1.Upstream.
type transport interface {
	RoundTrip(x *exchange.Exchange, b bounds) error
	// Close closes the idle connections.
	Close()
	// Drain closes connections as soon as they are idle, if keep returns false for their remote address. open is
	// the number of connections that are still open, including the connections in use.
	Drain(keep func(end net.Addr) bool) (open int)
}

// poolKey identifies a pool of connections. Clusters share a pool if they use the same address with the same
// settings.
type poolKey struct {
	address spec.Address
	options unique.Handle[poolOptions] // most pools have the same
}

type poolOptions struct {
	tls    string // tlsclient.Settings.ID, or "" for an http address
	http2  string // http2 of the cluster: "on", "off", or "" for auto
	socket socketAccess
}

func newPoolKey(address spec.Address, settings *tlsclient.Settings, http2 string, socket socketAccess) poolKey {
	o := poolOptions{socket: socket}
	if http2 != "auto" {
		o.http2 = http2
	}
	if strings.HasPrefix(string(address), "https:") {
		o.tls = settings.ID
	}
	return poolKey{address, unique.Make(o)}
}

// pool has the connections to one address. It exists while a table needs it.
type pool struct {
	key         poolKey
	registry    *Registry
	tls         *tlsclient.Settings        // nil without TLS
	created     atomic.Pointer[poolClient] // nil before the first request or health check
	refs        int32                      // number of live destinations with this pool
	vouched     atomic.Int32               // positive if one of them is not an orphaned instance
	retired     atomic.Bool
	unreachable error // why this node can never connect to the address, or nil
}

func (r *Registry) newPool(key poolKey, settings *tlsclient.Settings) *pool {
	p := &pool{key: key, registry: r, unreachable: r.whyUnreachable(key)}
	if strings.HasPrefix(string(key.address), "https:") {
		p.tls = new(*settings)
	}
	p.retired.Store(r.closed)
	return p
}

// client returns the pool's client. The first call creates it: in a large table, a node never uses most addresses.
func (p *pool) client() *poolClient {
	if c := p.created.Load(); c != nil {
		return c
	}
	return p.createClient()
}

func (p *pool) createClient() *poolClient {
	c := p.registry.newPoolClient(p)
	if p.created.CompareAndSwap(nil, c) && p.retired.Load() { // retire may not have seen c
		c.close()
	}
	return p.created.Load()
}

// dial connects for a health check.
func (p *pool) dial(ctx context.Context) (net.Conn, error) {
	c := p.client()
	conn, err := c.dial(ctx)
	c.attempts.dialed(err)
	return conn, err
}

// report adds the failed attempts, invalid responses and rejected certificates of the address to d.
func (p *pool) report(d *ForwardDestination) {
	if c := p.created.Load(); c != nil {
		d.Failure, d.Refused, d.Rejected = c.attempts.report(), c.refused.report(), c.certificates.report()
		d.SinceResponse = c.attempts.sinceResponse()
	}
}

// retire closes the idle connections, and the other connections as soon as they are idle.
func (p *pool) retire() {
	p.retired.Store(true)
	if c := p.created.Load(); c != nil {
		c.close()
	}
}
