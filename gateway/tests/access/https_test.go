package access_test

import (
	"strings"
	"testing"

	"grapevine/gateway"
	"grapevine/gateway/gatewaytest"
)

func TestRedirectToHTTPS(t *testing.T) {
	f := gatewaytest.Start(t, "config: {headers: {trustedProxies: [loopback]}}")
	f.Put("gateway/routes/all", `{"path":"/{**rest}","respond":{"body":"served"}}`)
	const on = `{"redirect":{"enabled":true}}`
	for _, row := range []struct {
		settings, request string
		port              int // of the https listener
		status            int
		want              string // Location, or a part of the body
	}{
		{`{}`, "GET /a\nHost: shop.example", 0, 200, "served"},
		{`{"redirect":{"enabled":false}}`, "GET /a\nHost: shop.example", 0, 200, "served"},
		{on, "GET /a?b=1\nHost: Shop.Example:8080", 0, 308, "https://shop.example/a?b=1"},
		{on, "POST /a%2Fb/../c//d?x=%zz&y\nHost: shop.example\nContent-Length: 0", 443, 308, "https://shop.example/a%2Fb/../c//d?x=%zz&y"},
		{on, "GET /\nHost: [2001:DB8::0:1]:80", 8443, 308, "https://[2001:db8::1]:8443/"},
		{on, "GET //evil.example/\\x\nHost: shop.example", 0, 308, "https://shop.example//evil.example/%5Cx"},
		{on, "GET /a\nHost: shop.example\nX-Forwarded-Proto: https", 0, 200, "served"},
		{on, "GET /ready\nHost: shop.example", 0, 200, "ready"},
		{on, "GET /.well-known/acme-challenge/token\nHost: shop.example", 0, 200, "served"},
		{on, "GET /.well-known/security.txt\nHost: shop.example", 0, 308, "https://shop.example/.well-known/security.txt"},
		{`{"redirect":{"enabled":true,"port":444,"status":302}}`, "GET /a\nHost: shop.example", 8443, 302, "https://shop.example:444/a"},
		{`{"redirect":{"enabled":true,"port":443}}`, "GET /a\nHost: shop.example", 8443, 308, "https://shop.example/a"},
		{`{"redirect":{"enabled":true,"host":"www.example"}}`, "GET /a\nHost: shop.example", 0, 308, "https://www.example/a"},
	} {
		f.Gateway.SetHTTPSPort(row.port)
		f.Put("gateway/config/https", row.settings)
		line, fields, _ := strings.Cut(row.request, "\n")
		got := f.Raw(line + " HTTP/1.1\n" + fields + "\nConnection: close\n\n")
		text := got.Header.Get("Location")
		if text == "" {
			text = got.Body
		}
		if got.StatusCode != row.status || !strings.Contains(text, row.want) || row.status/100 == 3 && text != row.want {
			t.Errorf("%s, %q: got %d %s; want %d %s", row.settings, row.request, got.StatusCode, text, row.status, row.want)
		}
	}
	f.Put("gateway/config/https", on)
	f.Raw("GET /a HTTP/1.0\n\n").WantProblem(t, 400, "bad_host")
	if !gatewaytest.OverNetHTTP { // net/http's server answers OPTIONS * itself, and forwards no upgrades
		if got := f.Ask("OPTIONS", "*"); got.StatusCode != 204 {
			t.Errorf("OPTIONS * got %d", got.StatusCode)
		}
		got := f.Get("/a", "Upgrade: websocket", "Connection: Upgrade", "Sec-WebSocket-Version: 13", "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==")
		if got.StatusCode != 200 {
			t.Errorf("a WebSocket got %d", got.StatusCode)
		}
	}
	f.AwaitMetric(t, `grapevine_requests_total{class="4xx",route=""}`, 1)

	for url, want := range map[string]string{
		"http://shop.example/a": "gateway/config/https redirects it to https://shop.example/a", "https://shop.example/a": "Route all responds without a backend.",
		"/a": "Route all responds without a backend.", "http://shop.example/ready": "The gateway responds to health probes itself; they reach no route.",
	} {
		if e, err := f.Gateway.Table().Explain(gateway.Question{URL: url}); err != nil || e.Detail != want {
			t.Errorf("%s: got %q, %v; want %q", url, e.Detail, err, want)
		}
	}
}

func TestStrictTransportSecurity(t *testing.T) {
	f := gatewaytest.Start(t, "config: {headers: {trustedProxies: [loopback]}}")
	f.Put("gateway/routes/plain", `{"path":"/plain","respond":{"body":"served"}}`)
	f.Put("gateway/routes/own", `{"path":"/own","respond":{"headers":{"Strict-Transport-Security":"max-age=1"}}}`)
	for _, row := range []struct{ settings, path, proto, want string }{
		{`{}`, "/plain", "https", ""},
		{`{"hsts":{"maxAge":"1h"}}`, "/plain", "https", "max-age=3600"},
		{`{"hsts":{"maxAge":"1h"}}`, "/plain", "http", ""},
		{`{"hsts":{"maxAge":"1h"}}`, "/absent", "https", "max-age=3600"},
		{`{"hsts":{"maxAge":"1h"}}`, "/own", "https", "max-age=1"},
		{`{"hsts":{"maxAge":"0s"}}`, "/plain", "https", "max-age=0"},
		{`{"hsts":{"maxAge":"8760h","includeSubDomains":true,"preload":true}}`, "/plain", "https", "max-age=31536000; includeSubDomains; preload"},
	} {
		f.Put("gateway/config/https", row.settings)
		got := f.Get(row.path, "X-Forwarded-Proto: "+row.proto).Header["Strict-Transport-Security"]
		if strings.Join(got, "|") != row.want {
			t.Errorf("%s, %s over %s: got %q, want %q", row.settings, row.path, row.proto, got, row.want)
		}
	}
}

// A load balancer's PROXY protocol header makes the client's address known to the backend, but only if the load balancer is
// trusted. That can change while the gateway runs.
func TestProxyProtocolFromTrustedAddresses(t *testing.T) {
	if gatewaytest.OverNetHTTP {
		t.Skip("net/http's server does not know the PROXY protocol")
	}
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/r", gatewaytest.Route("/r", gatewaytest.Backend(t, "b")))
	const request = "PROXY TCP4 203.0.113.7 10.0.0.1 4000 80\nGET /r HTTP/1.1\nHost: a\nConnection: close\n\n"
	f.Raw(request).WantProblem(t, 400, "bad_request_line")
	f.Put("gateway/config/headers", `{"proxyProtocol":["loopback"]}`)
	if got := f.Raw(request).Seen(t).Header.Get("X-Forwarded-For"); got != "203.0.113.7" {
		t.Errorf("X-Forwarded-For is %q", got)
	}
	f.Put("gateway/config/headers", `{"proxyProtocol":["10.0.0.0/8"]}`)
	f.Raw(request).WantProblem(t, 400, "bad_request_line")
}
