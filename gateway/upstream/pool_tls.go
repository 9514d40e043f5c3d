package upstream

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"sync/atomic"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/gateway/http2"
	"grapevine/gateway/protocol/tlsconn"
	"grapevine/gateway/upstream/health"
)

var errChoseHTTP1 = errors.New("the TLS handshake has chosen HTTP/1.1")

// negotiator opens the TLS connections to an address.
type negotiator struct {
	connect  health.Dial
	config   *tls.Config // offers both protocols
	required bool        // the address must choose HTTP/2
	// negotiated is the connection whose handshake has just chosen HTTP/1.1, or nil.
	negotiated atomic.Pointer[tlsconn.Conn]
}

func handshake(ctx context.Context, connect health.Dial, config *tls.Config) (*tlsconn.Conn, error) {
	conn, err := connect(ctx)
	if err != nil {
		return nil, err
	}
	return tlsconn.Handshake(ctx, conn, config)
}

// dialHTTP2 returns a connection for HTTP/2. If the error is errChoseHTTP1, the next dialHTTP1 gets the connection.
func (n *negotiator) dialHTTP2(ctx context.Context) (net.Conn, error) {
	conn, err := handshake(ctx, n.connect, n.config)
	switch {
	case err == tlsconn.ErrNoProtocol && n.required:
		return nil, http2.ErrNoHTTP2
	case err != nil:
		return nil, err
	case conn.Protocol() == tlsconn.HTTP2:
		return conn, nil
	case n.required:
		conn.Close()
		return nil, http2.ErrNoHTTP2
	}
	if old := n.negotiated.Swap(conn); old != nil {
		old.Close()
	}
	time.AfterFunc(exchange.SafeIdle, func() { // the request may have ended, or found an idle connection
		if n.negotiated.CompareAndSwap(conn, nil) {
			conn.Close()
		}
	})
	return nil, errChoseHTTP1
}

// dialHTTP1 returns the negotiated connection, or one on which http1.Upstream does the handshake.
func (n *negotiator) dialHTTP1(ctx context.Context) (net.Conn, error) {
	if conn := n.negotiated.Swap(nil); conn != nil {
		return conn, nil
	}
	return n.connect(ctx)
}
