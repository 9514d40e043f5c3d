package access_test

import (
	"net/netip"
	"testing"

	"grapevine/gateway/gatewaytest"
	"grapevine/kv"
)

// Clients are refused by the address that trusted proxies report, not by an address that the client claims.
func TestClientAddresses(t *testing.T) {
	f := gatewaytest.Start(t, "")
	f.Put("gateway/config/headers", `{"trustedProxies":["127.0.0.1"]}`)
	f.Put("gateway/routes/shop", `{"path":"/shop","respond":{"body":"hello"},"ipAllowList":["192.0.2.0/24","2001:db8::/32"],"ipDenyList":["192.0.2.66"]}`)
	f.Put("gateway/routes/open", `{"path":"/open","respond":{"body":"hello"}}`)
	forwarded := func(client string) string { return "X-Forwarded-For: " + client }
	for client, want := range map[string]int{
		"192.0.2.1": 200, "::ffff:192.0.2.1": 200, "2001:db8::1": 200, "198.51.100.1, 192.0.2.1": 200,
		"192.0.2.66": 403, "::ffff:192.0.2.66": 403, "198.51.100.1": 403, "192.0.2.1, 198.51.100.1": 403,
	} {
		if got := f.Get("/shop", forwarded(client)); got.StatusCode != want {
			t.Errorf("%s: %d %s, want %d", client, got.StatusCode, got.Body, want)
		}
	}
	f.Get("/shop").WantProblem(t, 403, "client_not_allowed")
	f.Put("gateway/config/access", `{"ipDenyList":["192.0.2.1"]}`)
	f.Get("/shop", forwarded("192.0.2.1")).WantProblem(t, 403, "client_not_allowed")
	f.Get("/open", forwarded("192.0.2.1")).WantProblem(t, 403, "client_not_allowed")
	if got := f.Get("/open", forwarded("192.0.2.2")); got.StatusCode != 200 {
		t.Errorf("other client: %d %s", got.StatusCode, got.Body)
	}
	f.Put("gateway/config/headers", `{}`) // now the client is 127.0.0.1, whatever it claims
	f.Get("/shop", forwarded("192.0.2.2")).WantProblem(t, 403, "client_not_allowed")
}

// A route with an invalid list refuses all requests, even if an earlier version was valid.
func TestInvalidAddressListsOpenNoRoute(t *testing.T) {
	f := gatewaytest.Start(t, "config: {access: {ipAllowList: [127.0.0.1]}}")
	shop := func(list string) string { return `{"path":"/shop","respond":{"body":"hello"},` + list + `}` }
	f.Put("gateway/routes/open", `{"path":"/open","respond":{"body":"hello"}}`)
	for _, list := range []string{`"ipAllowList":[]`, `"ipAllowList":["10.0.0.0/33"]`, `"ipAllowList":"all"`, `"ipDenyList":["x"]`, `"ipDenyList":{"a":1}`} {
		f.Put("gateway/routes/shop", shop(`"ipAllowList":["127.0.0.1"]`))
		if got := f.Get("/shop"); got.StatusCode != 200 {
			t.Fatalf("valid: %d %s", got.StatusCode, got.Body)
		}
		f.Put("gateway/routes/shop", shop(list))
		f.Get("/shop").WantProblem(t, 503, "route_quarantined")
		if err := f.Check(kv.Put("gateway/routes/shop", []byte(shop(list)))); err == nil {
			t.Errorf("%s is accepted", list)
		}

		f.Put("gateway/config/access", `{"ipAllowList":["127.0.0.1"]}`)
		if got := f.Get("/open"); got.StatusCode != 200 {
			t.Fatalf("valid for all routes: %d %s", got.StatusCode, got.Body)
		}
		f.Put("gateway/config/access", `{`+list+`}`)
		f.Get("/open").WantProblem(t, 503, "route_quarantined")
		f.Delete("gateway/config/access")
	}
	if got := f.Get("/open"); got.StatusCode != 200 {
		t.Errorf("with the file's list: %d %s", got.StatusCode, got.Body)
	}
}

func TestExplainClientAddresses(t *testing.T) {
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/shop", `{"path":"/shop","respond":{"body":"hello"},"ipAllowList":["192.0.2.0/24"]}`)
	e := f.Explain("/shop")
	if e.Status != 200 || noteOf(e, "client addresses") != "depends on the client's address" {
		t.Errorf("without an address: %+v", e)
	}
	q := gatewaytest.Question("GET /shop")
	for client, want := range map[string]int{"192.0.2.1": 200, "::ffff:192.0.2.1": 200, "198.51.100.1": 403} {
		q.Client = netip.MustParseAddr(client)
		if e, err := f.Gateway.Table().Explain(q); err != nil || e.Status != want {
			t.Errorf("%s: %+v, %v; want %d", client, e, err, want)
		}
	}
}
