package access_test

import (
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"

	"grapevine/announce"
	"grapevine/gateway"
	"grapevine/gateway/auth/login/logintest"
	"grapevine/gateway/exchange"
	"grapevine/gateway/gatewaytest"
	"grapevine/kv"
)

// Backends get the name of the consumer that has sent the request. Clients can't forge this name.
func TestBackendsLearnWhoCalls(t *testing.T) {
	f := gatewaytest.Start(t, "")
	b := gatewaytest.Backend(t, "b")
	f.Put("gateway/consumers/partner", `{"keys":["`+gatewaytest.KeyHash("key")+`"]}`)
	f.Put("gateway/routes/r", `{"path":"/r","backends":["`+b+`"],"credentials":{"apiKey":{}}}`)
	f.Put("gateway/routes/open", `{"path":"/open","backends":["`+b+`"]}`)
	f.Put("gateway/routes/private", `{"path":"/private","backends":["`+b+`"],"forwardAuthorization":false}`)
	attack := []string{"Connection: X-User-Id, X-User-Roles, close", "X-User-Id: forged", "x_user_id: forged", "Authorization: Bearer x"}
	for protocol, get := range map[string]func(path string, fields ...string) gatewaytest.Seen{
		"1.1": func(path string, fields ...string) gatewaytest.Seen { return f.Get(path, fields...).Seen(t) },
		"2": func(path string, fields ...string) gatewaytest.Seen {
			return get(gatewaytest.DialHTTP2(t, f), path, fields[1:]...)
		}, // it has no Connection
	} {
		got := get("/r", append(slices.Clone(attack), "X-API-Key: key")...)
		if ids := got.Header["X-User-Id"]; !slices.Equal(ids, []string{"partner"}) || len(forged(got)) > 0 || got.Header.Get("Authorization") == "" {
			t.Errorf("HTTP/%s: the backend got %v", protocol, got.Header)
		}
		if got := get("/open", slices.Clone(attack)...); got.Header["X-User-Id"] != nil || len(forged(got)) > 0 || got.Header.Get("Authorization") == "" {
			t.Errorf("HTTP/%s, without credentials: the backend got %v", protocol, got.Header)
		}
		if got := get("/private", slices.Clone(attack)...); got.Header["Authorization"] != nil {
			t.Errorf("HTTP/%s, forwardAuthorization false: the backend got %v", protocol, got.Header)
		}
	}
	if e := f.Explain("/open"); slices.ContainsFunc(e.Steps, func(s exchange.StepReport) bool { return s.Name == "identity headers" }) {
		t.Errorf("a route that knows no callers has the steps %v", e.Steps)
	}
}

// A backend verifies the signed identity with the old or the new key, and also accepts the gateway's own retries.
func TestSignedIdentity(t *testing.T) {
	keys := []string{strings.Repeat("old", 11), strings.Repeat("new", 11)}
	verifier := &announce.IdentityVerifier{Keys: keys, Routes: []string{"r"}}
	var refusals []string
	verifier.Observe = func(_ *http.Request, err error) { refusals = append(refusals, err.Error()) }
	attempts := 0
	b := gatewaytest.Serve(t, verifier.Handler(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if attempts++; attempts%2 == 1 {
			w.WriteHeader(503)
			return
		}
		json.NewEncoder(w).Encode(announce.IdentityOf(r.Context()))
	})).ServeHTTP)

	store, err := kv.Open(kv.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	f := gatewaytest.StartWith(t, store, gateway.Options{Static: gatewaytest.Parse(t, ""), Secrets: gatewaytest.PlainSecrets{}})
	f.Put("gateway/consumers/partner", `{"keys":["`+gatewaytest.KeyHash("key")+`"]}`)
	f.Put("gateway/routes/r", `{"path":"/r","backends":["`+b+`"],"credentials":{"apiKey":{}},"retry":{"attempts":1,"on":["503"]}}`)
	f.Put("gateway/config/identity", `{"signed":{"key":"secret:old"}}`)
	f.Get("/r", "X-API-Key: key").WantProblem(t, 503, "route_quarantined") // there is no such secret
	for i, name := range []string{"old", "new"} {
		f.Put("gateway/secrets/"+name, `{"value":"`+keys[i]+`"}`)
		f.Put("gateway/config/identity", `{"signed":{"key":"secret:`+name+`"}}`)
		var identity announce.Identity
		got := f.Get("/r", "X-API-Key: key", "X-Gw-Identity: forged")
		if err := json.Unmarshal([]byte(got.Body), &identity); err != nil || identity.Subject != "partner" || identity.Route != "r" {
			t.Errorf("with the %s key: got %d %s", name, got.StatusCode, got.Body)
		}
	}
	f.Put("gateway/secrets/new", `{"value":"too short"}`)
	f.Get("/r", "X-API-Key: key").WantProblem(t, 503, "route_quarantined")
	if len(refusals) > 0 {
		t.Errorf("the backend would refuse %q", refusals)
	}
	if err := f.Check(kv.Put("gateway/config/identity", []byte(`{"signed":{"key":"secret:none"}}`))); err == nil || !strings.Contains(err.Error(), "there is no key gateway/secrets/none") {
		t.Errorf("a missing key: %v", err)
	}
	// Without the gateway, the service gets no identity.
	response, err := http.Get(b)
	if err != nil {
		t.Fatal(err)
	}
	_, err = io.Copy(io.Discard, response.Body)
	if err = errors.Join(err, response.Body.Close()); err != nil || len(refusals) != 1 {
		t.Errorf("a direct request: refused %q, %v", refusals, err)
	}
}

// If a configuration file contains the authentication settings of a .NET program, the gateway protects the routes in
// this file with them. The backends get the caller's identity.
func TestSettingsOfDotNetProtectRoutes(t *testing.T) {
	b := gatewaytest.Backend(t, "b")
	f, issuer := gatewaytest.StartIssuer(t, `{
  "Gateway": {"Routes": [
    {"RouteId": "shop", "Path": "/shop", "Backends": ["`+b+`"]},
    {"RouteId": "admin", "Path": "/admin", "Backends": ["`+b+`"], "RequireAuth": true},
    {"RouteId": "docs", "Path": "/docs", "Backends": ["`+b+`"], "AllowAnonymous": true}
  ]},
  "Authentication": {"JwtBearer": {"Authority": "https://issuer.test", "Audience": "shop", "RequireHttpsMetadata": true}},
  "TenantResolver": {"Enabled": true, "Strategies": ["JwtClaim", "Header"]}
}`)
	token := gatewaytest.Bearer(issuer, map[string]any{"sub": "ann", "roles": []string{"admin", "a,b"}, "tenant_id": "acme"})
	for _, path := range []string{"/shop", "/admin"} {
		f.Get(path).WantProblem(t, 401, "token_missing")
		got := f.Get(path, token, "X-User-Id: forged", "X-Tenant-Id: forged").Seen(t)
		for name, want := range map[string]string{"X-User-Id": "ann", "X-User-Roles": "admin,a%2Cb", "X-Tenant-Id": "acme"} {
			if values := got.Header[name]; !slices.Equal(values, []string{want}) {
				t.Errorf("%s: %s is %q, want %q", path, name, values, want)
			}
		}
	}
	if got := f.Get("/docs", "X-User-Id: forged", "X-Tenant-Id: forged").Seen(t); len(forged(got)) > 0 {
		t.Errorf("/docs: the backend got %v", got.Header)
	}
}

// With OpenIdConnect and Cookies, browsers log in for the routes of a .NET program.
func TestLoginOfDotNetProgram(t *testing.T) {
	var provider *logintest.Provider
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { provider.ServeHTTP(w, r) }))
	t.Cleanup(server.Close)
	provider = logintest.New(t, server.URL)
	store, err := kv.Open(kv.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { store.Close() })
	f := gatewaytest.StartWith(t, store, gateway.Options{Secrets: gatewaytest.PlainSecrets{}, Static: gatewaytest.Parse(t, `{
  "Gateway": {"Routes": [{"RouteId": "shop", "Path": "/shop", "Backends": ["`+gatewaytest.Backend(t, "shop")+`"]}]},
  "Authentication": {
    "OpenIdConnect": {"Authority": "`+server.URL+`", "RequireHttpsMetadata": false, "ClientId": "gateway", "ClientSecret": "secret:shop", "SaveTokens": true},
    "Cookies": {"Cookie": {"Name": "dotnet"}, "ExpireTimeSpan": "08:00:00"}
  },
  "secrets": {"shop": "`+logintest.ClientSecret+`"}
}`)})
	f.Gateway.SetSessionKeys([][32]byte{{1}})
	u := gatewaytest.NewUser(t)
	if got := u.Open(f, "/shop").Seen(t); got.Header.Get("X-User-Id") == "" {
		t.Errorf("after the login, the backend got %v", got.Header)
	}
	at, err := url.Parse("http://" + f.Address + "/shop")
	if err != nil {
		t.Fatal(err)
	}
	if cookies := u.Jar.Cookies(at); len(cookies) == 0 || !strings.Contains(cookies[0].Name, "dotnet") {
		t.Errorf("the browser got the cookies %v", cookies)
	}
}

func TestSignedIdentityHasTheScopesOfTheRules(t *testing.T) {
	key := strings.Repeat("key", 11)
	verifier := &announce.IdentityVerifier{Keys: []string{key}}
	b := gatewaytest.Serve(t, verifier.Handler(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		json.NewEncoder(w).Encode(announce.IdentityOf(r.Context()).Scopes)
	})).ServeHTTP)
	f, issuer := gatewaytest.StartIssuer(t, "")
	f.Put("gateway/secrets/key", `{"value":"`+key+`"}`)
	f.Put("gateway/config/identity", `{"signed":{"key":"secret:key"}}`)
	f.Put("gateway/config/auth", gatewaytest.Provider(`,"impliedScopes":{"orders":["orders:read"]}`))
	f.Put("gateway/routes/r", `{"path":"/r","backends":["`+b+`"],"auth":{"claims":[{"type":"scope","value":"orders:read"}]}}`)
	got := f.Get("/r", gatewaytest.Bearer(issuer, map[string]any{"scope": "Orders email", "scp": []string{"email", "admin"}}))
	if want := `["admin","email","orders","orders:read"]` + "\n"; got.Body != want {
		t.Errorf("got %d %s, want %s", got.StatusCode, got.Body, want)
	}
}
