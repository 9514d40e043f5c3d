package keyset_test

import (
	"net/http/httptest"
	"strings"
	"testing"

	"grapevine/gateway/auth/keyset"
)

const discovery = "/.well-known/openid-configuration"

// The gateway's own requests go to the server of metadataUrl, and browsers to the public one.
func TestMetadataURL(t *testing.T) {
	i := newIssuer(t, httptest.NewServer)
	const public = "https://id.test/realms/shop"
	i.metadata = map[string]any{
		"issuer": public, "jwks_uri": public + "/keys", "token_endpoint": "https://id.test/token", "userinfo_endpoint": "https://graph.test/me",
		"introspection_endpoint": public + "/ask?v=1", "authorization_endpoint": public + "/auth", "end_session_endpoint": public + "/logout",
	}
	p := keyset.Provider{Authority: public, MetadataURL: i.URL + discovery, AllowHTTP: true}
	d, err := keyset.Fetch(t.Context(), p, nil)
	if err != nil {
		t.Fatal(err)
	}
	for got, want := range map[string]string{
		d.Issuer: public, d.KeysURL: i.URL + "/keys", d.TokenEndpoint: i.URL + "/token", d.IntrospectionEndpoint: i.URL + "/ask?v=1",
		d.UserinfoEndpoint: "https://graph.test/me", d.AuthorizationEndpoint: public + "/auth", d.EndSessionEndpoint: public + "/logout",
	} {
		if got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	p.AllowHTTP = false
	if _, err := keyset.Fetch(t.Context(), p, nil); err == nil || !strings.Contains(err.Error(), "must be https") {
		t.Errorf("without AllowHTTP: %v", err)
	}
}

func TestIssuerOfMetadata(t *testing.T) {
	i := newIssuer(t, httptest.NewServer)
	i.keys = set(
		strings.Replace(newKey(t, "all"), "{", `{"issuer":"https://id.test/{tenantid}/v2.0",`, 1),
		strings.Replace(newKey(t, "one"), "{", `{"issuer":"https://id.test/t9/v2.0",`, 1),
	)
	for _, tt := range []struct{ named, issuers, fix string }{
		{"https://id.test/{tenantid}/v2.0", "https://id.test/t1/v2.0", ""},
		{"https://id.test/{tenantid}/v2.0", "", "list the issuers"},
		{"https://id.test/t1/v2.0", "a https://id.test/t1/v2.0", ""},
		{"https://id.test/t2/v2.0", "https://id.test/t1/v2.0", "set authority"},
	} {
		i.change(func() { i.metadata["issuer"] = tt.named })
		p := i.provider()
		p.Issuers = tt.issuers
		d, metadata, _ := keyset.Check(t.Context(), p)
		if (d == nil) != (tt.fix != "") || !strings.HasPrefix(metadata.Fix, tt.fix) {
			t.Errorf("%+v: %+v", tt, metadata)
		}
		if d == nil {
			continue
		}
		if i.provider().Accepts(d, tt.named) {
			t.Errorf("%s is still accepted without issuers", tt.named)
		}
		if strings.Contains(tt.named, "{") && (len(d.KeyIssuers) != 1 || d.KeyIssuers["one"] != "https://id.test/t9/v2.0") {
			t.Errorf("issuers of keys: %v", d.KeyIssuers)
		}
	}
}

func TestAccepts(t *testing.T) {
	p := keyset.Provider{Authority: "https://id.test", Issuers: "id.test https://sts.test/{tenantid}/"}
	for issuer, want := range map[string]bool{
		"https://id.test": true, "id.test": true, "https://sts.test/9188040d-6c67/": true,
		"": false, "https://id.test/": false, "https://sts.test//": false, "https://sts.test/": false, "https://sts.test/a/b/": false, "https://sts.test/a": false,
		"https://sts.test/{tenantid}/": false, "https://sts.test/" + strings.Repeat("a", 65) + "/": false, p.Issuers: false,
	} {
		for _, d := range []*keyset.Document{nil, {Issuer: p.Authority}} {
			if got := p.Accepts(d, issuer); got != want {
				t.Errorf("%q with %v: %t", issuer, d, got)
			}
		}
	}
}
