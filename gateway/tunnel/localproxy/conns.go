package localproxy

import (
	"context"
	"net"
	"net/http"
)

// A gateway sends the requests of a client that has authenticated its connection (RFC 4559 §6) on an HTTP/1.1 connection
// of their own. Each such connection of the tunnel therefore has its own connection to the program.

type connKey struct{}

// onlyHTTP2Key marks the context of a connection whose requests all go to the program over HTTP/2.
type onlyHTTP2Key struct{}

// ConnContext must be the http.Server's field of this name. conn may have the method OnlyHTTP2() bool.
func (p *Proxy) ConnContext(ctx context.Context, conn net.Conn) context.Context {
	if c, ok := conn.(interface{ OnlyHTTP2() bool }); ok && c.OnlyHTTP2() {
		return context.WithValue(ctx, onlyHTTP2Key{}, true)
	}
	own := newTransport(false)
	own.IdleConnTimeout = 0 // the login would be lost
	p.own.Store(conn, own)
	return context.WithValue(ctx, connKey{}, own)
}

// ConnState must be the http.Server's field of this name.
func (p *Proxy) ConnState(conn net.Conn, state http.ConnState) {
	if state != http.StateClosed && state != http.StateHijacked {
		return
	}
	if own, found := p.own.LoadAndDelete(conn); found {
		own.(*http.Transport).CloseIdleConnections()
	}
}

// byConn is a transport that uses shared connections only for requests that can't leave a login on them.
type byConn struct{ shared *http.Transport }

func (t byConn) RoundTrip(r *http.Request) (*http.Response, error) {
	own, _ := r.Context().Value(connKey{}).(*http.Transport)
	if own != nil && r.ProtoMajor == 1 && !isGRPC(r) {
		return own.RoundTrip(r)
	}
	return t.shared.RoundTrip(r)
}
