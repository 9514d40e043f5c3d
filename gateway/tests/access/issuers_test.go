package access_test

import (
	"strings"
	"testing"

	"grapevine/gateway/gatewaytest"
	"grapevine/kv"
)

// Keys count only for the metadataUrl that they came from.
func TestMetadataURLChanges(t *testing.T) {
	f, issuer := gatewaytest.StartIssuer(t, "")
	f.Put("gateway/config/auth", gatewaytest.Provider(""))
	f.Put("gateway/routes/r", `{"path":"/r","respond":{"body":"ok"},"requireAuth":true}`)
	const inner = `"metadataUrl":"https://inner.test/.well-known/openid-configuration"`
	accepted := func() {
		t.Helper()
		if a := f.Get("/r", gatewaytest.Bearer(issuer, nil)); a.StatusCode != 200 {
			t.Errorf("got %d, want 200", a.StatusCode)
		}
	}
	accepted()
	f.Put("gateway/config/auth", gatewaytest.Provider(","+inner))
	f.Get("/r", gatewaytest.Bearer(issuer, nil)).WantProblem(t, 503, "token_keys_unavailable")
	if f.Gateway.KeySets().Get("main", issuer.URL) != nil || f.Gateway.KeySets().IsStored("main", issuer.URL) {
		t.Error("logins still get the old endpoints")
	}
	f.Put("gateway/jwks/main", strings.Replace(issuer.Document(), "{", "{"+inner+",", 1))
	accepted()
	f.Put("gateway/config/auth", gatewaytest.Provider(""))
	f.Get("/r", gatewaytest.Bearer(issuer, nil)).WantProblem(t, 503, "token_keys_unavailable")
}

func TestInvalidProviderSettings(t *testing.T) {
	f, _ := gatewaytest.StartIssuer(t, "")
	for more, want := range map[string]string{
		`"metadataUrl":"http://inner/.well-known/x"`: "must be https",
		`"issuers":["a b"]`:                          "must be one issuer",
		`"issuers":["a","a"]`:                        "is the same as",
		`"issuers":["https://{tenantid}.test/"]`:     "unknown placeholder",
		`"issuers":["https://id.test/{tenant}"]`:     "unknown placeholder",
		`"issuers":["https://id.test/*"]`:            "unknown placeholder",
	} {
		if err := f.Check(kv.Put("gateway/config/auth", []byte(gatewaytest.Provider(","+more)))); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", more, err, want)
		}
	}
}
