package gateway_test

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
	"grapevine/gateway/exchange"
	"grapevine/gateway/login/logintest"
	"grapevine/kv"
)

// Backends get the name of the consumer that has sent the request. Clients can't forge this name.
func TestBackendsLearnWhoCalls(t *testing.T) {
	f := start(t, "")
	b := backend(t, "b")
	f.put("gateway/consumers/partner", `{"keys":["`+keyHash("key")+`"]}`)
	f.put("gateway/routes/r", `{"path":"/r","backends":["`+b+`"],"credentials":{"apiKey":{}}}`)
	f.put("gateway/routes/open", `{"path":"/open","backends":["`+b+`"]}`)
	f.put("gateway/routes/private", `{"path":"/private","backends":["`+b+`"],"forwardAuthorization":false}`)
	attack := []string{"Connection: X-User-Id, X-User-Roles, close", "X-User-Id: forged", "x_user_id: forged", "Authorization: Bearer x"}
	for protocol, get := range map[string]func(path string, fields ...string) seen{
		"1.1": func(path string, fields ...string) seen { return f.get(path, fields...).seen(t) },
		"2":   func(path string, fields ...string) seen { return dialHTTP2(t, f).get(path, fields[1:]...) }, // it has no Connection
	} {
		got := get("/r", append(slices.Clone(attack), "X-API-Key: key")...)
		if ids := got.Header["X-User-Id"]; !slices.Equal(ids, []string{"partner"}) || len(got.forged()) > 0 || got.Header.Get("Authorization") == "" {
			t.Errorf("HTTP/%s: the backend got %v", protocol, got.Header)
		}
		if got := get("/open", slices.Clone(attack)...); got.Header["X-User-Id"] != nil || len(got.forged()) > 0 || got.Header.Get("Authorization") == "" {
			t.Errorf("HTTP/%s, without credentials: the backend got %v", protocol, got.Header)
		}
		if got := get("/private", slices.Clone(attack)...); got.Header["Authorization"] != nil {
			t.Errorf("HTTP/%s, forwardAuthorization false: the backend got %v", protocol, got.Header)
		}
	}
	if e := f.explain("/open"); slices.ContainsFunc(e.Steps, func(s exchange.StepReport) bool { return s.Name == "identity headers" }) {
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
	b := serve(t, verifier.Handler(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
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
	f := startWith(t, store, gateway.Options{Static: parse(t, ""), Secrets: plainSecrets{}})
	f.put("gateway/consumers/partner", `{"keys":["`+keyHash("key")+`"]}`)
	f.put("gateway/routes/r", `{"path":"/r","backends":["`+b+`"],"credentials":{"apiKey":{}},"retry":{"attempts":1,"on":["503"]}}`)
	f.put("gateway/config/identity", `{"signed":{"key":"secret:old"}}`)
	f.get("/r", "X-API-Key: key").wantProblem(t, 503, "route_quarantined") // there is no such secret
	for i, name := range []string{"old", "new"} {
		f.put("gateway/secrets/"+name, `{"value":"`+keys[i]+`"}`)
		f.put("gateway/config/identity", `{"signed":{"key":"secret:`+name+`"}}`)
		var identity announce.Identity
		got := f.get("/r", "X-API-Key: key", "X-Gw-Identity: forged")
		if err := json.Unmarshal([]byte(got.body), &identity); err != nil || identity.Subject != "partner" || identity.Route != "r" {
			t.Errorf("with the %s key: got %d %s", name, got.StatusCode, got.body)
		}
	}
	f.put("gateway/secrets/new", `{"value":"too short"}`)
	f.get("/r", "X-API-Key: key").wantProblem(t, 503, "route_quarantined")
	if len(refusals) > 0 {
		t.Errorf("the backend would refuse %q", refusals)
	}
	if err := f.check(kv.Put("gateway/config/identity", []byte(`{"signed":{"key":"secret:none"}}`))); err == nil || !strings.Contains(err.Error(), "there is no key gateway/secrets/none") {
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
	b := backend(t, "b")
	f, issuer := startIssuer(t, `{
  "Gateway": {"Routes": [
    {"RouteId": "shop", "Path": "/shop", "Backends": ["`+b+`"]},
    {"RouteId": "admin", "Path": "/admin", "Backends": ["`+b+`"], "RequireAuth": true},
    {"RouteId": "docs", "Path": "/docs", "Backends": ["`+b+`"], "AllowAnonymous": true}
  ]},
  "Authentication": {"JwtBearer": {"Authority": "https://issuer.test", "Audience": "shop", "RequireHttpsMetadata": true}},
  "TenantResolver": {"Enabled": true, "Strategies": ["JwtClaim", "Header"]}
}`)
	token := bearer(issuer, map[string]any{"sub": "ann", "roles": []string{"admin", "a,b"}, "tenant_id": "acme"})
	for _, path := range []string{"/shop", "/admin"} {
		f.get(path).wantProblem(t, 401, "token_missing")
		got := f.get(path, token, "X-User-Id: forged", "X-Tenant-Id: forged").seen(t)
		for name, want := range map[string]string{"X-User-Id": "ann", "X-User-Roles": "admin,a%2Cb", "X-Tenant-Id": "acme"} {
			if values := got.Header[name]; !slices.Equal(values, []string{want}) {
				t.Errorf("%s: %s is %q, want %q", path, name, values, want)
			}
		}
	}
	if got := f.get("/docs", "X-User-Id: forged", "X-Tenant-Id: forged").seen(t); len(got.forged()) > 0 {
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
	f := startWith(t, store, gateway.Options{Secrets: plainSecrets{}, Static: parse(t, `{
  "Gateway": {"Routes": [{"RouteId": "shop", "Path": "/shop", "Backends": ["`+backend(t, "shop")+`"]}]},
  "Authentication": {
    "OpenIdConnect": {"Authority": "`+server.URL+`", "RequireHttpsMetadata": false, "ClientId": "gateway", "ClientSecret": "secret:shop", "SaveTokens": true},
    "Cookies": {"Cookie": {"Name": "dotnet"}, "ExpireTimeSpan": "08:00:00"}
  },
  "secrets": {"shop": "`+logintest.ClientSecret+`"}
}`)})
	f.gateway.SetSessionKeys([][32]byte{{1}})
	u := newUser(t)
	if got := u.open(f, "/shop").seen(t); got.Header.Get("X-User-Id") == "" {
		t.Errorf("after the login, the backend got %v", got.Header)
	}
	at, err := url.Parse("http://" + f.address + "/shop")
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
	b := serve(t, verifier.Handler(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		json.NewEncoder(w).Encode(announce.IdentityOf(r.Context()).Scopes)
	})).ServeHTTP)
	f, issuer := startIssuer(t, "")
	f.put("gateway/secrets/key", `{"value":"`+key+`"}`)
	f.put("gateway/config/identity", `{"signed":{"key":"secret:key"}}`)
	f.put("gateway/config/auth", provider(`,"impliedScopes":{"orders":["orders:read"]}`))
	f.put("gateway/routes/r", `{"path":"/r","backends":["`+b+`"],"auth":{"claims":[{"type":"scope","value":"orders:read"}]}}`)
	got := f.get("/r", bearer(issuer, map[string]any{"scope": "Orders email", "scp": []string{"email", "admin"}}))
	if want := `["admin","email","orders","orders:read"]` + "\n"; got.body != want {
		t.Errorf("got %d %s, want %s", got.StatusCode, got.body, want)
	}
}
