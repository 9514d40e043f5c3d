package access_test

import (
	"io"
	"net/http"
	"net/netip"
	"sync/atomic"
	"testing"
	"time"

	"grapevine/gateway"
	"grapevine/gateway/auth/block"
	"grapevine/gateway/exchange"
	"grapevine/gateway/gatewaytest"
	"grapevine/internal/testing/badhttp"
)

func blockForAnHour(f *gatewaytest.Fixture, clients string) {
	f.Txn(block.Entry{Until: time.Now().Add(time.Hour)}.Put(netip.MustParsePrefix(clients)))
}

func TestBlockedClient(t *testing.T) {
	var ahead atomic.Int64
	now := func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }
	f := gatewaytest.StartWith(t, gatewaytest.NewStore(t), gateway.Options{Now: now})
	f.Put("gateway/config/headers", `{"trustedProxies":["127.0.0.1"]}`)
	f.Put("gateway/routes/r", `{"path":"/{**rest}","respond":{"body":"hello"}}`)
	blockForAnHour(f, "192.0.2.0/24")
	blockForAnHour(f, "127.0.0.1/32")
	const blocked = "X-Forwarded-For: 192.0.2.1"
	for protocol, send := range f.Protocols(t) {
		if got := send(badhttp.Get(), nil); got != "403 client_blocked" {
			t.Errorf("HTTP/%s: got %s, want 403 client_blocked", protocol, got)
		}
	}
	f.WantAnswer(200, "GET", "/", "X-Forwarded-For: 192.0.2.1, 198.51.100.1")
	f.WantAnswer(403, "GET", "/", "X-Forwarded-For: 198.51.100.1, ::ffff:192.0.2.1")
	f.WantAnswer(200, "GET", "/health/ready", blocked)
	f.WantAnswer(200, "GET", "/.well-known/acme-challenge/token", blocked)
	f.WantAnswer(403, "POST", "/.well-known/acme-challenge/token", blocked)
	f.WantAnswer(403, "GET", "/.well-known/acme-challenge/../../a", blocked)
	for _, rest := range []string{"", "token?query=all", "a/b", "index.php"} {
		f.WantAnswer(403, "GET", "/.well-known/acme-challenge/"+rest, blocked)
	}
	const challenge = " /.well-known/acme-challenge/token HTTP/1.1\nHost: a\n" + blocked + "\n"
	for _, more := range []string{"Content-Length: 1\n\na", "Connection: upgrade\nUpgrade: websocket\n\n", "Connection: upgrade\nUpgrade: other\n\n"} {
		if got := f.Raw("GET" + challenge + more).StatusCode; got != 403 {
			t.Errorf("a challenge with %q: got %d, want 403", more, got)
		}
	}
	if got := f.Head("/.well-known/acme-challenge/token", blocked).StatusCode; got != 200 {
		t.Errorf("HEAD of a challenge: got %d, want 200", got)
	}
	ahead.Store(int64(time.Hour))
	f.WantAnswer(200, "GET", "/", blocked)

	ahead.Store(0)
	f.Put("gateway/config/https", `{"redirect":{"enabled":true}}`)
	f.WantAnswer(403, "GET", "/", blocked)
}

func TestBlockEndsExchanges(t *testing.T) {
	ended := make(gatewaytest.Ends, 4)
	f := gatewaytest.Start(t, "", func(g *gateway.Gateway) {
		g.Use(func(next exchange.Handler) exchange.Handler {
			return exchange.HandlerFunc(func(x *exchange.Exchange) {
				x.OnFinish(ended)
				next.Serve(x)
			})
		})
	})
	streams, _ := gatewaytest.StreamBackend(t)
	held := gatewaytest.NewHeldBackend(t)
	calls := gatewaytest.ServeHTTP2(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/grpc")
		w.(http.Flusher).Flush()
		<-r.Context().Done()
	})
	f.Put("gateway/routes/s", gatewaytest.Route("/s", streams))
	f.Put("gateway/routes/held", gatewaytest.Route("/held", gatewaytest.Serve(t, held.Hold)))
	f.Put("gateway/clusters/calls", `{"http2":"on","destinations":{"a":"`+calls+`"}}`)
	f.Put("gateway/routes/call", gatewaytest.OnCluster("/call", "calls"))
	f.OpenStream("Accept: text/event-stream")
	f.OpenStream("X-Hang: 1")
	waiting := f.Occupy(held, "/held")
	call, err := f.Call(t.Context(), gatewaytest.GrpcClient(t), "/call", nil)
	gatewaytest.MustSucceed(t, err)
	defer call.Body.Close()

	blockForAnHour(f, "127.0.0.0/8")
	if status := <-waiting; status != 403 {
		t.Errorf("the request without a response got %d, want 403", status)
	}
	io.Copy(io.Discard, call.Body)
	if status := call.Trailer.Get("Grpc-Status"); status != "7" {
		t.Errorf("the call got the status %q, want 7", status)
	}
	for range cap(ended) {
		if end := <-ended; end.Reason != "client_blocked" {
			t.Errorf("an exchange ended with %+v, want client_blocked", end)
		}
	}
	f.AwaitMetric(t, `grapevine_requests_unserved_total{outcome="refused",route="s"}`, 2)
}
