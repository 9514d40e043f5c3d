package upstream

import (
	"context"
	"net"
	"net/netip"
	"net/url"

	"grapevine/gateway/spec"
	"grapevine/gateway/steps/headers"
	"grapevine/gateway/upstream/health"
	"grapevine/gateway/upstream/resolver"
	"grapevine/internal/base/outbound"
	"grapevine/internal/base/socket"
)

// origin returns the scheme and the default host of the requests to a pool. Only dialer knows where they are sent.
func (k poolKey) origin() *url.URL {
	if _, ok := k.address.Socket(); ok {
		return &url.URL{Scheme: "http", Host: spec.SocketHost}
	}
	return k.address.URL()
}

// dialer returns the function that connects to the address of a pool. If that has a hostname, it sets p.name.
func (e *Registry) dialer(key poolKey, p *poolClient) health.Dial {
	if err := e.whyUnreachable(key); err != nil {
		return func(context.Context) (net.Conn, error) { return nil, err }
	}
	if path, ok := key.address.Socket(); ok {
		return e.socketDialer(key, path)
	}
	host, port := HostPort(key.origin())
	dialer := e.plain
	if key.options.Value().socket == socketRemote {
		dialer = withoutLocal(dialer)
	}
	connect := dialer.DialContext
	if key.origin().Scheme == "http" { // with TLS, the handshake costs far more than the connection
		connect = func(ctx context.Context, _, address string) (net.Conn, error) {
			return socket.Dial(ctx, dialer, address)
		}
	}
	connect = outbound.SimulatedOr(connect)
	if _, err := netip.ParseAddr(host); err != nil {
		p.name = resolver.New(resolver.Options{
			Host: host, Port: port, Resolver: e.o.Resolver, Logger: e.o.Logger, Connect: connect,
			Drain: p.drain,
		})
		return p.name.Dial
	}
	address := net.JoinHostPort(host, port)
	return func(ctx context.Context) (net.Conn, error) { return connect(ctx, "tcp", address) }
}

// HostPort returns the host of an origin, and its port or the default of its scheme.
func HostPort(origin *url.URL) (host, port string) {
	return origin.Hostname(), string(headers.PortOf([]byte(origin.Host), origin.Scheme))
}
