package access_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"grapevine/gateway"
	"grapevine/gateway/exchange"
	"grapevine/gateway/gatewaytest"
)

func TestTrustOfListeners(t *testing.T) {
	const elsewhere, own, all = "trustedProxies: [127.9.9.9]", "trustedProxies: [loopback]", "trustAllProxies: true"
	for _, c := range []struct {
		section, listener string
		address, identity bool
	}{
		{elsewhere, all, true, false},
		{own, all, true, false},
		{elsewhere, all + ", " + elsewhere, true, false},
		{"", all + ", " + own, true, true},
		{"", own, true, true},
		{all, own, true, true},
		{own, "trustedProxies: []", false, false},
		{own, elsewhere, false, false},
		{own, "", true, true},
		{all, "", true, false},
	} {
		t.Run(c.section+"|"+c.listener, func(t *testing.T) {
			f := gatewaytest.Start(t, fmt.Sprintf(`
config: {headers: {%s}, identity: {trustHeaders: true}, tenancy: {trustHeader: true}}
listeners: {side: {address: "http://127.0.0.1:0", %s}}
tenants: {acme: {}}
routes: {r: {path: /r, listeners: [side], backends: [%q]}}
`, c.section, c.listener, gatewaytest.Backend(t, "b")))
			got := on(f, "side").Get("/r", "X-User-Id: root", "X-Tenant-Id: acme", "X-Forwarded-For: 192.0.2.1").Seen(t).Header
			if (got.Get("X-Real-Ip") == "192.0.2.1") != c.address || (got.Get("X-User-Id") != "") != c.identity || (got.Get("X-Tenant-Id") != "") != c.identity {
				t.Errorf("the backend got %v; want the address %t, the user and the tenant %t", got, c.address, c.identity)
			}
		})
	}
}

func TestReportsFollowTheTrustOfListeners(t *testing.T) {
	f := gatewaytest.Start(t, `
config: {identity: {trustHeaders: true}, tenancy: {trustHeader: true}}
listeners:
  listed: {address: "http://127.0.0.1:0", trustedProxies: [loopback]}
  all: {address: "http://127.0.0.2:0", trustAllProxies: true}
tenants: {acme: {}}
routes:
  listed: {path: /r, listeners: [listed], headers: [{name: X-User-Id, present: true}], respond: {}}
  all: {path: /r, listeners: [all], headers: [{name: X-User-Id, present: true}], respond: {}}
`)
	table := f.Gateway.Table()
	if got := table.Exposure().Trusting; !slices.Equal(got, []string{"listed"}) {
		t.Errorf("got the trusting listeners %q, want listed", got)
	}
	if got := table.Lint(); len(got) != 1 || got[0].Key != "gateway/routes/all" || !strings.Contains(got[0].Problem, "never met") {
		t.Errorf("got the findings %v, want only the condition of the route all", got)
	}
	var fields exchange.Fields
	fields.Add("X-User-Id", []byte("root"))
	fields.Add("X-Tenant-Id", []byte("acme"))
	for listener, want := range map[string]string{"listed": "listed acme", "all": " "} {
		e, err := table.Explain(gateway.Question{URL: "/r", Fields: fields, Listener: listener})
		if got := e.Route + " " + e.Tenant; err != nil || got != want {
			t.Errorf("on %s: got the route and tenant %q, %v; want %q", listener, got, err, want)
		}
	}
}
