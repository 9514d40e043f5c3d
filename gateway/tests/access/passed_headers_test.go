package access_test

import (
	"strings"
	"testing"

	"grapevine/gateway/gatewaytest"
	"grapevine/kv"
)

const passUserID = `{"passHeaders":["X-User-Id","x-tenant-id"]}`

func TestPassHeaders(t *testing.T) {
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/r", gatewaytest.Forwarding(`"path":"/","headers":[{"name":"X-User-Id","value":"7"},{"name":"X-User-Roles","value":"a"}]`, gatewaytest.Backend(t, "b")))
	f.Put("gateway/config/identity", passUserID)
	got := f.Get("/", "X-User-Roles: a", "X-User-Id: 7", "X-Tenant-Id: t").Seen(t).Header
	if got.Get("X-User-Id") != "7" || got.Get("X-Tenant-Id") != "t" || got["X-User-Roles"] != nil {
		t.Errorf("the backend got %v", got)
	}
	for _, section := range []string{
		`{"passHeaders":["X-Gw-Identity"]}`, `{"passHeaders":["X-Other"]}`, `{"passHeaders":["X-User-Id"],"trustHeaders":true}`,
		`{"passHeaders":["X-User-Id"],"reservedHeaders":["x_user*"]}`, `{"passHeaders":["X-User-Id"],"headers":{"x-user-id":"sub"}}`,
	} {
		if f.Check(kv.Put("gateway/config/identity", []byte(section))) == nil {
			t.Errorf("%s was accepted", section)
		}
	}
}

// A header is either the application's or the gateway's, in whichever order the keys are written.
func TestPassHeadersConflicts(t *testing.T) {
	f := gatewaytest.Start(t, "")
	to := gatewaytest.Backend(t, "b")
	f.Put("gateway/routes/open", gatewaytest.Route("/", to))
	rejected := func(key, value, cause string) {
		t.Helper()
		if err := f.Check(kv.Put(kv.Key(key), []byte(value))); err == nil || !strings.Contains(err.Error(), cause+" makes the gateway set") {
			t.Errorf("%s with %s: %v", key, cause, err)
		}
	}
	for key, value := range map[string]string{
		"gateway/config/auth":    `{"providers":{"p":{"authority":"` + to + `","audiences":["a"]}}}`,
		"gateway/consumers/c":    `{"keys":["` + gatewaytest.KeyHash("k") + `"]}`,
		"gateway/config/tenancy": `{"header":"x_tenant_id"}`,
		"gateway/routes/basic":   gatewaytest.Forwarding(`"path":"/a","credentials":{"basic":true}`, to),
		"gateway/routes/asks":    gatewaytest.Forwarding(`"path":"/a","forwardAuth":{"url":"`+to+`"}`, to),
	} {
		f.Put("gateway/config/identity", passUserID)
		rejected(key, value, key)
		f.Put(key, value) // unchecked, as if it came from a node with other files
		if got := f.Get("/", "X-User-Id: 7", "X-Tenant-Id: t").Seen(t).Header; got["X-User-Id"] != nil && got["X-Tenant-Id"] != nil {
			t.Errorf("with %s, the backend got %v", key, got)
		}
		gatewaytest.MustSucceed(t, f.Check(kv.Put("gateway/routes/unrelated", []byte(gatewaytest.Route("/b", to)))))
		f.Delete("gateway/config/identity")
		rejected("gateway/config/identity", passUserID, key)
		gatewaytest.MustSucceed(t, f.Check(kv.Put("gateway/config/identity", []byte(`{"passHeaders":["X-User-Id"],"headers":{"X-Caller":"sub"}}`))))
		f.Delete(key)
	}
}
