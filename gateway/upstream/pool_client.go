package upstream

import (
	"context"
	"crypto/tls"
	"net"
	"net/url"
	"sync"
	"sync/atomic"
	"time"

	"grapevine/gateway/http1"
	"grapevine/gateway/http2"
	"grapevine/gateway/protocol/tlsconn"
	"grapevine/gateway/upstream/health"
	"grapevine/gateway/upstream/resolver"
)

// poolClient connects to the address of a pool. A client that was never used needs no call of close.
type poolClient struct {
	upstream transport // shared by all clients
	// newDedicated returns an upstream for a single client.
	newDedicated func() transport
	http2        string // the cluster's setting http2: "on", "off", or "" for auto
	// dial connects as the upstream does. Health checks use it too.
	dial      health.Dial
	name      *resolver.Name // nil if the host is an IP address
	refused   refused        // invalid responses
	attempts  attempts
	connector connector
	// answeredAt is when the address last served a request. It is updated only while attempts with an extension run.
	answeredAt atomic.Pointer[time.Time]
	extensions atomic.Int32
	// vacantAt is when the address last accepted no connection. A new announcement resets it to nil.
	vacantAt atomic.Pointer[time.Time]
	// certificates records the rejected certificates. It is nil without TLS.
	certificates *rejectedCertificates

	// mu guards dedicated.
	mu        sync.Mutex
	dedicated map[*dedicated]struct{}
}

func (e *Registry) newPoolClient(of *pool) *poolClient {
	key, settings := of.key, of.tls
	origin := key.origin()
	p := &poolClient{http2: key.options.Value().http2}
	if instance, ok := key.address.Tunnel(); ok {
		p.useTunnel(relievedTunnels{e, p}, instance)
		return p
	}
	p.connector.connect = e.relieved(p, of.guarded(p, e.dialer(key, p)))
	connect := p.connector.dial
	if origin.Scheme == "http" {
		p.usePlain(origin, connect)
		return p
	}
	p.certificates = &rejectedCertificates{address: origin.String(), of: e.metrics, logger: e.o.Logger}
	p.useTLS(origin, connect, settings.Config(origin.Hostname(), p.certificates.note))
	return p
}

func (p *poolClient) usePlain(origin *url.URL, connect health.Dial) {
	p.dial = connect
	p.use(func(dedicated bool) transport { return newHTTP1(origin, connect, nil, dedicated) },
		func() transport { return newHTTP2(origin, connect) }, p.http2 == "on")
}

func (p *poolClient) useTLS(origin *url.URL, connect health.Dial, config *tls.Config) {
	config = tlsconn.Config(config, tlsconn.HTTP2, tlsconn.HTTP1) // its copies share the sessions
	p.dial = func(ctx context.Context) (net.Conn, error) {
		conn, err := handshake(ctx, connect, config)
		if err != nil {
			return nil, err
		}
		return conn.Conn, nil // net/http finds the chosen protocol only in this type
	}
	n := &negotiator{connect: connect, config: config, required: p.http2 == "on"}
	p.use(func(dedicated bool) transport { return newHTTP1(origin, n.dialHTTP1, config, dedicated) },
		func() transport { return newHTTP2(origin, n.dialHTTP2) }, true)
	if !n.required { // servers refuse to authenticate an HTTP/2 connection
		p.newDedicated = func() transport { return newHTTP1(origin, connect, config, true) }
	}
}

// use sets the upstreams. all is the field of byProtocol.
func (p *poolClient) use(one func(dedicated bool) transport, two func() transport, all bool) {
	combine := func(dedicated bool) transport {
		if p.http2 == "off" {
			return one(dedicated)
		}
		return &byProtocol{http1: one(dedicated), http2: lazily(two), all: all}
	}
	p.upstream, p.newDedicated = combine(false), func() transport { return combine(true) }
}

func newHTTP1(origin *url.URL, connect health.Dial, config *tls.Config, dedicated bool) transport {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) { return connect(ctx) }
	return http1.NewUpstream(origin, http1.UpstreamOptions{Dial: dial, TLS: config, Dedicated: dedicated})
}

func newHTTP2(origin *url.URL, connect health.Dial) transport {
	return http2.NewUpstream(origin, http2.UpstreamOptions{Dial: func(ctx context.Context) (net.Conn, context.Context, error) {
		conn, err := connect(ctx)
		return conn, nil, err
	}})
}

// close closes the idle connections, and ends the lookups. It may be called more than once.
func (p *poolClient) close() {
	if p.name != nil {
		p.name.Close()
	}
	p.closeIdle()
	p.certificates.drop()
}
