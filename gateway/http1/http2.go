package http1

import (
	"bytes"
	"context"
	"net"
	"net/netip"
)

// HTTP2 serves clients that use HTTP/2. A Server accepts their connections, and passes them to ServeConn.
type HTTP2 interface {
	// ServeConn serves a connection until it ends, and closes it. conn is the connection that the listener accepted.
	// With TLS, the handshake is complete. early contains the bytes that were already read from conn. ServeConn may
	// keep and change this slice. peer is the client's address, which may come from a PROXY protocol header.
	ServeConn(conn net.Conn, early []byte, peer netip.AddrPort)
	// CloseIdle closes some of the connections without requests. It begins with the connections that have been idle
	// longest. It returns the number of closed connections.
	CloseIdle() (closed int)
	// Abort is like the method Abort of Server.
	Abort(match func(by any, client netip.Addr) bool) (aborted int)
	// Shutdown tells the clients to send no more requests, and waits until all connections have ended, or until ctx
	// ends. Connections that arrive later are shut down, too.
	Shutdown(ctx context.Context) error
	// Close ends all connections.
	Close() error
}

// http2Offerer is implemented by the TLS listeners of certs.Store. After a call to OfferHTTP2, clients can choose
// HTTP/2 in the TLS handshake. Other TLS listeners offer the protocols in their own tls.Config.
type http2Offerer interface{ OfferHTTP2() }

// http2Protocol is the ALPN protocol of HTTP/2 over TLS (RFC 9113 §3.2).
const http2Protocol = "h2"

// beginsHTTP2 reports whether a client has begun to use HTTP/2 without TLS (RFC 9113 §3.3). The refused request is
// then the first line of the connection preface. HTTP/1.1 servers refuse this line because of its version, HTTP/2.0.
func (c *conn) beginsHTTP2(refusal *Refusal) bool {
	return refusal == errVersion && c.s.HTTP2 != nil && c.secure == nil && !c.used &&
		bytes.HasPrefix(c.t.in[c.t.from:c.t.to], []byte("PRI * HTTP/2.0\r\n")) && !c.s.limits().NoHTTP2
}

// serveHTTP2 passes the connection to the server's HTTP2, with the bytes that were already read.
func (c *conn) serveHTTP2() {
	early := bytes.Clone(c.t.in[c.t.from:c.t.to])
	c.releaseState()
	c.s.HTTP2.ServeConn(c.conn, early, c.peer)
}

// shutdownHTTP2 calls HTTP2.Shutdown in another goroutine. The returned function waits until this call has
// returned.
func (s *Server) shutdownHTTP2(ctx context.Context) (wait func()) {
	if s.HTTP2 == nil {
		return func() {}
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = s.HTTP2.Shutdown(ctx) // Server.Shutdown also waits for these connections, and returns the error
	}()
	return func() { <-ended }
}
