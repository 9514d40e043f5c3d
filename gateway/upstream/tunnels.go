package upstream

import (
	"context"
	"errors"
	"net"
	"net/url"
	"slices"
	"strings"
	"time"

	"grapevine/gateway/errcode/failure"
	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
	"grapevine/gateway/tunnel"
)

// tunnelHold is how long such a request waits for a tunnel. It covers the restart of an agent.
const tunnelHold = 15 * time.Second

// lostInTunnel reports whether an attempt ended with its tunnel's connection, and the request may be repeated: it has
// no body, and its method is idempotent (RFC 9110 §9.2.2).
func lostInTunnel(x *exchange.Exchange, err error) bool {
	return errors.Is(err, tunnel.ErrLost) && failure.PhaseOf(err) == exchange.PhaseExchange && x.Request.Body == nil &&
		slices.Contains(spec.DefaultRetryMethods(), spec.Method(x.Request.Method))
}

// useTunnel makes p send its requests and health checks through the tunnel of an instance.
func (p *poolClient) useTunnel(dialer tunnel.Dialer, instance string) {
	u, checks := tunnel.New(dialer, instance), tunnel.HTTP1
	if p.http2 == "on" {
		checks = tunnel.HTTP2
	}
	route, _, _ := strings.Cut(instance, "/")
	own := func(dedicated bool) transport {
		dial := func(ctx context.Context) (net.Conn, error) { return u.Dial(ctx, tunnel.HTTP1) }
		return newHTTP1(&url.URL{Scheme: "http", Host: route}, dial, nil, dedicated)
	}
	p.upstream, p.newDedicated = &byProtocol{http1: own(false), http2: u, all: true}, func() transport { return own(true) }
	p.dial = func(ctx context.Context) (net.Conn, error) { return u.Dial(ctx, checks) }
}

func (d *Destination) hasTunnel() bool { return d.instance != nil && d.instance.Spec.Tunnel }

// preferDirect lowers the grades of instances with a tunnel if a healthy destination has an address.
func (c *Cluster) preferDirect(grades []int) {
	direct := false
	for i, d := range c.destinations {
		direct = direct || grades[i] <= gradeHealthy && !d.hasTunnel()
	}
	for i, d := range c.destinations {
		if direct && d.hasTunnel() {
			grades[i] = max(grades[i], gradeDegraded)
		}
	}
}
