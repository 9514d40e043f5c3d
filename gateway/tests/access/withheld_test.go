package access_test

import (
	"fmt"
	"strings"
	"testing"

	"grapevine/gateway"
	"grapevine/gateway/exchange"
	"grapevine/gateway/gatewaytest"
)

// Conditions see the client's value of an identity header, unless the configuration sets or trusts the header.
// Backends never get that value.
func TestConditionsOnIdentityHeaders(t *testing.T) {
	f := gatewaytest.StartWith(t, gatewaytest.Filled(t, 0), gateway.Options{Secrets: gatewaytest.PlainSecrets{}})
	b := gatewaytest.Backend(t, "b")
	names := []string{"X-User-Id", "X-User-Roles", "X-Tenant-Id", "X-Gw-Identity"}
	for _, name := range names {
		f.Put("gateway/routes/"+strings.ToLower(name), fmt.Sprintf(`{"path":"/%s","headers":[{"name":%[1]q,"value":"forged"}],"backends":[%q]}`, name, b))
	}
	f.Put("gateway/secrets/key", `{"value":"0123456789abcdef0123456789abcdef"}`)
	wantSeen := func(when, want string) {
		t.Helper()
		var matched []string
		for _, name := range names {
			a := f.Get("/"+name, name+": forged")
			if a.StatusCode != 404 {
				matched = append(matched, name)
			}
			if a.StatusCode == 200 && len(forged(a.Seen(t))) > 0 {
				t.Errorf("%s: the backend got %s", when, name)
			}
			e, err := f.Gateway.Table().Explain(gateway.Question{URL: "/" + name, Fields: exchange.Fields{{Name: []byte(name), Value: []byte("forged")}}})
			if err != nil || (e.Route != "") != (a.StatusCode != 404) {
				t.Errorf("%s, %s: status %d, but explain has route %q, %v", when, name, a.StatusCode, e.Route, err)
			}
		}
		if got := strings.Join(matched, " "); got != want {
			t.Errorf("%s: conditions see %q, want %q", when, got, want)
		}
	}
	all := strings.Join(names, " ")
	wantSeen("by default", all)
	for _, row := range []struct{ key, value, seen string }{
		{"config/tenancy", `{}`, "X-User-Id X-User-Roles X-Gw-Identity"},
		{"config/tenancy", `{"header":7}`, ""},
		{"config/identity", `{"trustHeaders":true}`, ""},
		{"config/identity", `{"headers":7}`, ""},
		{"config/identity", `{"headers":{"x_tenant_id":"org"}}`, "X-User-Id X-User-Roles X-Gw-Identity"},
		{"config/identity", `{"reservedHeaders":["X-User-*"]}`, "X-Tenant-Id X-Gw-Identity"},
		{"config/identity", `{"signed":{"key":"secret:key"}}`, "X-User-Id X-User-Roles X-Tenant-Id"},
		{"config/auth", gatewaytest.Provider(""), "X-Tenant-Id X-Gw-Identity"},
		{"routes/other", `{"path":"/o","credentials":{"apiKey":{"header":"X-Key"}},"respond":{}}`, "X-Tenant-Id X-Gw-Identity"},
		{"routes/other", `{"path":"/o","forwardAuth":{"url":"` + b + `","responseHeaders":["X-Tenant-Id"]},"respond":{}}`, "X-Gw-Identity"},
		{"routes/other", `{"path":"/o","forwardAuth":7}`, ""},
	} {
		f.Put("gateway/"+row.key, row.value)
		wantSeen(row.value, row.seen)
		f.Delete("gateway/" + row.key)
		wantSeen("after "+row.value, all)
	}
}

// The conditions of a split, and hashes, see the same as the conditions of routes.
func TestChoicesByIdentityHeaders(t *testing.T) {
	f := gatewaytest.Start(t, "")
	a, b := gatewaytest.Backend(t, "a"), gatewaytest.Backend(t, "b")
	f.Put("gateway/clusters/a", `{"destinations":{"a":"`+a+`"}}`)
	f.Put("gateway/clusters/b", `{"destinations":{"b":"`+b+`"}}`)
	f.Put("gateway/clusters/both", `{"loadBalancing":"hash","hashOn":"header:X-Tenant-Id","destinations":{"a":"`+a+`","b":"`+b+`"}}`)
	f.Put("gateway/routes/split", `{"path":"/split","split":[{"cluster":"a","weight":1},{"cluster":"b","weight":0,"headers":[{"name":"X-Tenant-Id","value":"forged"}]}]}`)
	f.Put("gateway/routes/hash", `{"path":"/hash","cluster":"both"}`)
	if got := f.Get("/split", "X-Tenant-Id: forged").Seen(t); got.Backend != "b" || len(forged(got)) > 0 {
		t.Errorf("split: %+v", got)
	}
	used := map[string]bool{}
	for i := range 40 {
		field := fmt.Sprint("X-Tenant-Id: ", i)
		first := f.Get("/hash", field).Seen(t).Backend
		if used[first] = true; f.Get("/hash", field).Seen(t).Backend != first {
			t.Fatalf("%s reaches both destinations", field)
		}
	}
	if len(used) != 2 {
		t.Errorf("40 tenants reach %v", used)
	}
}
