package listeners

import (
	"context"
	"errors"
	"net/netip"

	"grapevine/gateway"
	"grapevine/gateway/http1"
	"grapevine/gateway/http3"
	"grapevine/internal/base/peer"
	"grapevine/internal/base/xslices"
)

// serverGroup combines the proxy's servers. Each method applies to all of them.
type serverGroup struct {
	tcp   *http1.Server
	udp   *http3.Server // nil without HTTP/3
	named *Named        // may be nil
}

type stopper interface {
	Shutdown(ctx context.Context) error
	gateway.Aborter
}

type proxyServer interface {
	stopper
	Close() error
	Dismiss()
}

func (f serverGroup) closeAfterResponses() {
	f.tcp.CloseAfterResponses()
	f.named.CloseAfterResponses()
}

func (f serverGroup) tcpConnections() int { return f.tcp.Connections() + f.named.Connections() }

func (f serverGroup) all() []proxyServer {
	all := []proxyServer{f.tcp}
	if f.udp != nil {
		all = append(all, f.udp)
	}
	if f.named != nil {
		all = append(all, f.named)
	}
	return all
}

func (f serverGroup) Abort(match func(by any, client netip.Addr) bool) (n int) {
	for _, server := range f.all() {
		n += server.Abort(match)
	}
	return n
}

func (f serverGroup) Shutdown(ctx context.Context) error {
	return errors.Join(peer.Map(f.all(), len(f.all()), func(server proxyServer) error { return server.Shutdown(ctx) })...)
}

func (f serverGroup) Close() (err error) {
	return errors.Join(xslices.Map(f.all(), proxyServer.Close)...)
}
