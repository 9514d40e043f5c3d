package announce

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"sync/atomic"

	"grapevine/internal/base/reach"
)

// proxyFor returns the proxy of a request, or nil. Tests replace it.
var proxyFor = http.ProxyFromEnvironment

// clientOf returns an HTTP client that connects only to the agent at p. It uses HTTPS_PROXY only for a tunnel to an https
// address. A service without a tunnel is in the agent's network, and needs no proxy.
func clientOf(d reach.Dial, p reach.Address, c Config) *http.Client {
	// A hostname may stand for several agents, but only one of them has the lease. So all connections go to the
	// address of the first.
	var first atomic.Pointer[reach.Address]
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		conn, err := d(ctx, *cmp.Or(first.Load(), &p))
		if tcp, ok := conn.(*net.TCPConn); ok {
			first.CompareAndSwap(nil, &reach.Address{Network: p.Network, Address: tcp.RemoteAddr().String(), Base: p.Base})
		}
		return conn, err
	}
	transport := &http.Transport{
		DialContext:       dial,
		TLSClientConfig:   c.TLS,
		DisableKeepAlives: true, // only the announcement needs a permanent connection
	}
	if agent, err := url.Parse(p.Base); err == nil && agent.Scheme == "https" && c.Tunnel != nil {
		if proxy, err := proxyFor(&http.Request{URL: agent}); proxy != nil || err != nil {
			transport.Proxy, transport.OnProxyConnectResponse = proxyFor, checkConnect
			transport.DialContext = new(net.Dialer).DialContext
			transport.DialTLSContext = new(tls.Dialer).DialContext // to an https proxy, for which c.TLS is not meant
		}
	}
	return &http.Client{
		Transport:     transport,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

// checkConnect turns a proxy's refusal of CONNECT into an error that says what to change.
func checkConnect(_ context.Context, proxy *url.URL, connect *http.Request, response *http.Response) error {
	if response.StatusCode == http.StatusOK {
		return nil
	}
	return fmt.Errorf("the proxy %s in HTTPS_PROXY answers CONNECT %s with status %d: allow it there, or add the agent to NO_PROXY",
		proxy.Host, connect.Host, response.StatusCode)
}
