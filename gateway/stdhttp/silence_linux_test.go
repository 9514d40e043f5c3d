//go:build !portable

package stdhttp_test

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"testing"

	"golang.org/x/sys/unix"

	"grapevine/gateway/exchange"
	"grapevine/gateway/stdhttp"
)

// The kernel closes a connection if sent data stays unacknowledged for 20 s. The test only checks that the socket
// option for this limit is set.
func TestLimitOfSilence(t *testing.T) {
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { io.WriteString(w, r.Proto) }))
	server.Config.Protocols = new(http.Protocols)
	server.Config.Protocols.SetUnencryptedHTTP2(true)
	server.Start()
	defer server.Close()
	origin, err := url.Parse(server.URL)
	if err != nil {
		t.Fatal(err)
	}
	var opened net.Conn
	u := stdhttp.NewUpstream(origin, stdhttp.UpstreamOptions{Protocol: stdhttp.HTTP2, Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
		opened, err = new(net.Dialer).DialContext(ctx, network, address)
		return opened, err
	}})
	defer u.Close()
	x := new(exchange.Exchange)
	x.Reset(context.Background())
	x.Request.Method, x.Request.Target, x.Request.Authority = "GET", []byte("/"), []byte("a.example")
	if err := u.RoundTrip(x, wide); err != nil {
		t.Fatal(err)
	}
	defer x.Finish(nil)
	if body, err := io.ReadAll(x.Response.Body); err != nil || string(body) != "HTTP/2.0" {
		t.Errorf("got %q, %v", body, err)
	}
	raw, err := opened.(*net.TCPConn).SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	milliseconds := 0
	err = raw.Control(func(fd uintptr) {
		milliseconds, err = unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT)
	})
	if err != nil || milliseconds != 20_000 {
		t.Errorf("the connection may be silent for %d ms, %v", milliseconds, err)
	}
}
