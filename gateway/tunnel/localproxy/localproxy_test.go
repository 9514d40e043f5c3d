package localproxy_test

import (
	"context"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"testing"

	"grapevine/gateway/tunnel/localproxy"
)

type tunnelConn struct {
	net.Conn
	onlyHTTP2 bool
}

func (c tunnelConn) OnlyHTTP2() bool { return c.onlyHTTP2 }

func TestVersionOfHTTP(t *testing.T) {
	for _, row := range []struct {
		http1, http2 bool // what the program speaks
		onlyHTTP2    bool
		want         string
	}{
		{true, true, false, "HTTP/1.1"},
		{true, true, true, "HTTP/2.0"},
		{false, true, true, "HTTP/2.0"},
		{true, false, true, "HTTP/1.1"},
	} {
		program := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { io.WriteString(w, r.Proto) }))
		program.Config.Protocols = new(http.Protocols)
		program.Config.Protocols.SetHTTP1(row.http1)
		program.Config.Protocols.SetUnencryptedHTTP2(row.http2)
		program.Start()
		defer program.Close()
		proxy := localproxy.New(&url.URL{Scheme: "http", Host: program.Listener.Addr().String()}, "shop", slog.New(slog.DiscardHandler))
		ctx := proxy.ConnContext(context.Background(), tunnelConn{onlyHTTP2: row.onlyHTTP2})
		got := httptest.NewRecorder()
		if proxy.ServeHTTP(got, httptest.NewRequestWithContext(ctx, "GET", "/", nil)); got.Body.String() != row.want {
			t.Errorf("%+v: got %d %s", row, got.Code, got.Body)
		}
	}
}
