// Package tunnel sends requests to an instance that has no address. Such an instance opens its connections itself,
// when a gateway asks for one. Package agent/service/tunnelservice provides these connections.
//
// Requests share an HTTP/2 connection, on which the gateway is the client. Each WebSocket has an HTTP/1.1
// connection of its own, and so has each client that authenticates its connection.
package tunnel

import (
	"context"
	"errors"
	"net"
	"net/url"
	"strings"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/gateway/http2"
)

// Protocol is the protocol of a connection to an instance.
type Protocol string

// The values of Protocol.
const (
	HTTP1 Protocol = "http/1.1"
	HTTP2 Protocol = "h2c"
)

// Dialer provides connections to instances.
type Dialer interface {
	// Dial returns a new connection to an instance, whose name has the form route/id. current is canceled when the
	// tunnel ends or a newer one replaces it. The caller must then finish its requests and close the connection.
	Dial(ctx context.Context, instance string, protocol Protocol) (conn net.Conn, current context.Context, err error)
}

// ErrDisconnected means that an instance has no tunnel at the moment, for example because its agent restarts. The
// instance is expected to connect again.
var ErrDisconnected = errors.New("the tunnel is not connected")

// ErrLost means that the connection ended before the head of the response, for example because a node on the way died
// or froze. The instance may have executed the request.
var ErrLost = http2.ErrLost

// ErrNoDialer is the error of a gateway that has no Dialer.
var ErrNoDialer = errors.New("it has a tunnel, which only the gateways of agents can use")

const (
	// dialTimeout limits a dial that has no other limit.
	dialTimeout = 30 * time.Second
	// idleTimeout is long, because a new connection takes several round trips to the instance.
	idleTimeout = 10 * time.Minute
	// A connection gets a PING after pingAfter without a frame. It is closed after pingTimeout without a response.
	pingAfter   = 5 * time.Second
	pingTimeout = 15 * time.Second
)

// Upstream sends exchanges to one instance with HTTP/2. For HTTP/1.1, the caller uses Dial. It is safe for concurrent use.
type Upstream struct {
	dialer   Dialer
	instance string
	shared   *http2.Upstream
}

// New returns the upstream of an instance, whose name has the form route/id. The route's id is the host of requests
// that have none. If dialer is nil, all requests fail with ErrNoDialer.
func New(dialer Dialer, instance string) *Upstream {
	u := &Upstream{dialer: dialer, instance: instance}
	u.shared = http2.NewUpstream(u.origin(), http2.UpstreamOptions{
		Dial:        func(ctx context.Context) (net.Conn, context.Context, error) { return u.dial(ctx, HTTP2) },
		IdleTimeout: idleTimeout, PingAfter: pingAfter, PingTimeout: pingTimeout,
		ReportLost: true, // a node on the way may have failed, so another instance is the better choice
	})
	return u
}

// RoundTrip sends x's request and fills in the head of x's response, see http2.Upstream.
func (u *Upstream) RoundTrip(x *exchange.Exchange, b exchange.Bounds) error {
	return u.shared.RoundTrip(x, b)
}

func (u *Upstream) origin() *url.URL {
	route, _, _ := strings.Cut(u.instance, "/")
	return &url.URL{Scheme: "http", Host: route}
}

// Dial returns a connection that no request shares. The caller closes it.
func (u *Upstream) Dial(ctx context.Context, protocol Protocol) (net.Conn, error) {
	conn, _, err := u.dial(ctx, protocol)
	return conn, err
}

func (u *Upstream) dial(ctx context.Context, protocol Protocol) (net.Conn, context.Context, error) {
	if u.dialer == nil {
		return nil, nil, ErrNoDialer
	}
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	return u.dialer.Dial(ctx, u.instance, protocol)
}

// Close closes each connection as soon as it is idle. Later requests use a new one.
func (u *Upstream) Close() {
	u.shared.Close()
}

// Drain closes the current HTTP/2 connections as soon as they are idle, and returns the number of those that are still
// in use. It ignores its argument, because a tunnel has no address.
func (u *Upstream) Drain(func(net.Addr) bool) (open int) {
	return u.shared.Drain(func(net.Addr) bool { return false })
}
