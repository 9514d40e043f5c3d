package http1

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/url"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/gateway/protocol/tlsconn"
)

// Upstream sends exchanges to one destination over HTTP/1.1. It is safe for concurrent use, and keeps idle
// connections until Close.
type Upstream struct {
	destination string // the origin's host, for errors
	address     string // the address to dial
	host        []byte // Host for requests without an authority
	dial        func(ctx context.Context, network, address string) (net.Conn, error)
	tls         *tls.Config // nil without TLS
	handshakes  *handshakes // nil without TLS
	pool        *linkPool
}

// UpstreamOptions are options for NewUpstream. The zero value works.
type UpstreamOptions struct {
	// Dial opens connections. If it is nil, a net.Dialer is used. The connection must not wrap another one: if
	// it has a descriptor, bytes are read and written there directly.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// TLS is the configuration for a handshake on each connection, or nil for none. Only HTTP/1.1 is offered, and
	// sessions are resumed. The default for ServerName is the origin's host.
	TLS *tls.Config
	// Dedicated is for the requests of one client connection. They use the same connection however long it was idle,
	// until the destination closes it or Close is called.
	Dedicated bool
}

// NewUpstream returns an upstream for an origin such as http://10.0.0.5:8080.
func NewUpstream(origin *url.URL, options UpstreamOptions) *Upstream {
	u := &Upstream{destination: origin.Host, address: origin.Host, host: []byte(origin.Host), dial: options.Dial, pool: newLinkPool()}
	u.pool.dedicated = options.Dedicated
	port := "80"
	if options.TLS != nil {
		port, u.tls = "443", tlsconn.Config(options.TLS, tlsconn.HTTP1)
		u.tls.ServerName = cmp.Or(u.tls.ServerName, origin.Hostname())
		u.handshakes = newHandshakes()
	}
	if origin.Port() == "" {
		u.address = net.JoinHostPort(origin.Hostname(), port)
	}
	if u.dial == nil {
		u.dial = (&net.Dialer{KeepAlive: 15 * time.Second}).DialContext
	}
	return u
}

// Close closes idle connections immediately, and connections in use when their exchanges end. RoundTrip still works
// after it, with a new connection each time.
func (u *Upstream) Close() { u.pool.close() }

// Drain closes the connections for whose remote address keep returns false: idle connections immediately, and the others
// when their exchanges end. open is the number of connections left, including the connections in use.
func (u *Upstream) Drain(keep func(end net.Addr) bool) (open int) { return u.pool.drain(keep) }

// RoundTrip sends x's request and fills in the head of x's response. The body is a Stream, and must be closed
// exactly once, which x.Finish does. After that, the response's slices are invalid.
//
// The error is an *exchange.AttemptError. If its phase is PhaseConnect, the request's body has not been read. If
// a reused connection ends before the first byte of the response, the request is sent once more on a new
// connection, provided that no byte of it was sent, or that its method is idempotent and its body was not read.
//
// While a body is sent that is not completely in memory, RoundTrip and the response's body use a second
// goroutine. It has ended when RoundTrip returns an error, and when the body is closed. A response with status
// 400 or more does not wait for the end of the request: the rest of the request's body is abandoned with
// x.Request.Abandon, which must end a waiting Read.
func (u *Upstream) RoundTrip(x *exchange.Exchange, b exchange.Bounds) error {
	a := newAttempt(u, x, b)
	err := a.run()
	if err == nil {
		return nil
	}
	phase, err := a.failure(err)
	answered := a.answered
	a.end()
	return &exchange.AttemptError{Phase: phase, Destination: u.destination, Err: err, Answered: answered}
}

func (u *Upstream) connect(ctx context.Context, bound time.Duration) (*link, error) {
	bounded, cancel := context.WithTimeout(ctx, bound)
	defer cancel()
	conn, err := u.dial(bounded, "tcp", u.address)
	if _, secure := conn.(*tlsconn.Conn); err == nil && u.tls != nil && !secure { // the gateway may have negotiated the protocol on it
		conn, err = tlsconn.Handshake(bounded, conn, u.tls)
	}
	switch {
	case err == nil:
		return u.pool.add(conn), nil
	case errors.Is(bounded.Err(), context.DeadlineExceeded):
		return nil, exchange.ErrTimeout
	}
	return nil, err
}
