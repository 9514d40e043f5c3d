package stdhttp

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"net/url"
	"sync/atomic"
	"syscall"
	"time"

	"grapevine/gateway/errcode"
	"grapevine/gateway/exchange"
	"grapevine/gateway/http1"
	"grapevine/gateway/http2"
	"grapevine/internal/base/socket"
)

// Upstream sends exchanges to one destination, with the upstreams of the packages http1 and http2.
// It is safe for concurrent use.
type Upstream struct {
	scheme, host string
	protocol     Protocol
	send         func(*http.Request) (*http.Response, error) // nil: http1 and http2 are used

	http1      *http1.Upstream
	http2      *http2.Upstream
	choseHTTP1 atomic.Bool // http2 is not tried
}

// UpstreamOptions are options for NewUpstream. The zero value works.
type UpstreamOptions struct {
	// Dial opens connections. If it is nil, a net.Dialer is used.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// TLS is the configuration for https origins. If it is nil, the system's certificate authorities are
	// trusted.
	TLS *tls.Config
	// Protocol selects the version of HTTP. The default is Negotiated.
	Protocol Protocol
	// Dedicated is for the requests of one client connection. With HTTP1, they use the same connection however long it
	// was idle, until the destination closes it or Close is called.
	Dedicated bool
	// Send replaces the upstream's own connections, unless it is nil. It must call GotConn of the request's
	// httptrace.ClientTrace before it sends anything.
	Send func(*http.Request) (*http.Response, error)
}

// Protocol selects the version of HTTP for the requests to a destination.
type Protocol int

const (
	// Negotiated: HTTP/2 if the TLS handshake chooses it, otherwise HTTP/1.1.
	Negotiated Protocol = iota
	// HTTP1: only HTTP/1.1.
	HTTP1
	// HTTP2: only HTTP/2, also without TLS (prior knowledge, RFC 9113 §3.3).
	HTTP2
)

// NewUpstream returns an upstream for an origin such as http://10.0.0.5:8080.
func NewUpstream(origin *url.URL, options UpstreamOptions) *Upstream {
	u := &Upstream{scheme: origin.Scheme, host: origin.Host, protocol: options.Protocol, send: options.Send}
	var secure *tls.Config
	port := "80"
	if origin.Scheme == "https" {
		secure, port = cmp.Or(options.TLS.Clone(), new(tls.Config)), "443"
		secure.ServerName = cmp.Or(secure.ServerName, origin.Hostname())
	}
	u.choseHTTP1.Store(u.protocol == HTTP1 || u.protocol == Negotiated && secure == nil)
	u.http1 = http1.NewUpstream(origin, http1.UpstreamOptions{Dial: options.dial, TLS: secure, Dedicated: options.Dedicated && u.protocol == HTTP1})
	u.http2 = http2.NewUpstream(origin, http2.UpstreamOptions{Dial: func(ctx context.Context) (net.Conn, context.Context, error) {
		conn, err := options.dial(ctx, "tcp", net.JoinHostPort(origin.Hostname(), cmp.Or(origin.Port(), port)))
		if err == nil && secure != nil {
			conn, err = negotiateHTTP2(ctx, conn, secure.Clone())
		}
		return conn, nil, err
	}})
	return u
}

func (o UpstreamOptions) dial(ctx context.Context, network, address string) (net.Conn, error) {
	dial := o.Dial
	if dial == nil {
		dial = new(net.Dialer).DialContext
	}
	conn, err := dial(ctx, network, address)
	if err != nil {
		return nil, err
	}
	limitSilence(conn)
	if _, plain := conn.(*net.TCPConn); !plain { // package http1 would bypass a wrapper that offers the descriptor
		conn = struct{ net.Conn }{conn}
	}
	return conn, nil
}

// negotiateHTTP2 closes conn and returns http2.ErrNoHTTP2 if the TLS handshake chooses another protocol.
func negotiateHTTP2(ctx context.Context, conn net.Conn, config *tls.Config) (net.Conn, error) {
	config.NextProtos = []string{"h2", "http/1.1"}
	secure := tls.Client(conn, config)
	err := secure.HandshakeContext(ctx)
	if err == nil && isHTTP2(secure) {
		return secure, nil
	}
	conn.Close()
	return nil, cmp.Or(err, http2.ErrNoHTTP2)
}

// maxSilence is how long data that was sent to a destination may stay unacknowledged. After this time, the
// kernel closes the connection. Without this limit, requests could be sent on an HTTP/2 connection to an
// unreachable host for up to 15 minutes.
const maxSilence = 20 * time.Second

func limitSilence(conn net.Conn) {
	inner, ok := conn.(syscall.Conn)
	if !ok {
		return
	}
	if raw, err := inner.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { // errors are ignored, because the connection also works without the limit
			_ = socket.LimitSilence(fd, maxSilence)
		})
	}
}

// Close closes the idle connections, and the others when their requests end.
func (u *Upstream) Close() {
	u.http1.Close()
	u.http2.Close()
}

// Drain stops sending requests on the connections for whose remote address keep returns false. open is the number of
// connections that are still open.
func (u *Upstream) Drain(keep func(end net.Addr) bool) (open int) {
	return u.http1.Drain(keep) + u.http2.Drain(keep)
}

// RoundTrip sends x's request and fills in the head of x's response. The body is streamed. The error is an
// *exchange.AttemptError. If its phase is PhaseConnect, the caller can send the request again, because its body can
// still be read from the beginning.
func (u *Upstream) RoundTrip(x *exchange.Exchange, options exchange.Bounds) error {
	if u.send != nil {
		return u.convert(x, options)
	}
	if !u.choseHTTP1.Load() && x.Request.Upgrade == "" {
		err := u.http2.RoundTrip(x, options)
		if u.protocol == HTTP2 || !errors.Is(err, http2.ErrNoHTTP2) {
			return err
		}
		u.choseHTTP1.Store(true)
	}
	return u.overHTTP1(x, options)
}

// overHTTP1 keeps what callers know from net/http: only safe requests are sent again, a tunnel has no body, and the reasons for
// invalid responses come from convert.
func (u *Upstream) overHTTP1(x *exchange.Exchange, options exchange.Bounds) error {
	if r := &x.Request; r.Body == nil && (r.Method == http.MethodPut || r.Method == http.MethodDelete) {
		r.Body = http.NoBody
		defer func() { r.Body = nil }()
	}
	err := u.http1.RoundTrip(x, options)
	if x.Response.Tunnel != nil {
		x.Response.Body = nil
	}
	if failed, is := errors.AsType[*exchange.AttemptError](err); is {
		if why, refused := errors.AsType[exchange.Refused](err); refused && coarser[why.Reason()] != "" {
			failed.Err = &refusal{coarser[why.Reason()], failed.Err}
		}
	}
	return err
}

var coarser = map[string]string{errcode.UnexpectedSwitch.Name: errNotFinal.reason, errcode.SpaceBeforeColon.Name: errcode.BadFieldName.Name}
