package access_test

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"grapevine/gateway/auth/jwtauth/jwttest"
	"grapevine/gateway/gatewaytest"
	"grapevine/kv"
)

func TestRequireAuth(t *testing.T) {
	f, issuer := gatewaytest.StartIssuer(t, "")
	f.Put("gateway/config/auth", gatewaytest.Provider(""))
	f.Put("gateway/routes/shop", `{"path":"/shop","backends":["`+gatewaytest.Backend(t, "shop")+`"],"requireAuth":true}`)
	f.Put("gateway/routes/open", gatewaytest.Route("/open", gatewaytest.Backend(t, "open")))

	missing := f.Get("/shop")
	missing.WantProblem(t, 401, "token_missing")
	if got := missing.Header.Get("WWW-Authenticate"); got != `Bearer realm="shop"` {
		t.Errorf("WWW-Authenticate: %s", got)
	}
	token := gatewaytest.Bearer(issuer, nil)
	for range 2 {
		if got := f.Get("/shop", token).Seen(t); "Authorization: "+got.Header.Get("Authorization") != token {
			t.Errorf("the backend got %v", got.Header)
		}
	}
	f.Get("/shop", "Authorization: Bearer x").WantProblem(t, 401, "token_invalid")
	f.Get("/shop", token, token).WantProblem(t, 400, "authorization_ambiguous")
	f.Get("/shop", "Authorization: Basic YTpi").WantProblem(t, 401, "token_missing")
	f.Get("/open", "Authorization: Bearer x").Seen(t) // a token for the backend

	// New keys take effect at once, and the old ones no longer.
	rotated := jwttest.New("https://issuer.test")
	f.Get("/shop", gatewaytest.Bearer(rotated, nil)).WantProblem(t, 401, "token_invalid")
	f.Put("gateway/jwks/main", rotated.Document())
	f.Get("/shop", gatewaytest.Bearer(rotated, nil)).Seen(t)
	f.Get("/shop", token).WantProblem(t, 401, "token_invalid")
	f.Put("gateway/config/auth", `{"providers":{"main":{"authority":"https://other.test"}}}`) // whose keys are unknown
	f.Get("/shop", gatewaytest.Bearer(rotated, nil)).WantProblem(t, 503, "token_keys_unavailable")
}

// A route never opens because its provider is missing or invalid.
func TestRequireAuthWithoutProvider(t *testing.T) {
	f, issuer := gatewaytest.StartIssuer(t, "")
	const key = "gateway/routes/shop"
	needs := func(more string) string {
		return `{"path":"/shop","backends":["` + gatewaytest.Backend(t, "shop") + `"],` + more + `}`
	}
	refused := func(value, want string) {
		t.Helper()
		if err := f.Check(kv.Put(key, []byte(value))); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", value, err, want)
		}
	}
	refused(needs(`"requireAuth":true`), "requireAuth: needs a provider of tokens: set providers in gateway/config/auth")
	refused(needs(`"auth":{"claims":[{"type":"role"}]}`), "auth: needs a provider")
	f.Put(key, needs(`"requireAuth":true`))
	f.Get("/shop", gatewaytest.Bearer(issuer, nil)).WantProblem(t, 503, "route_quarantined")
	f.Put("gateway/config/auth", gatewaytest.Provider(""))
	f.Get("/shop", gatewaytest.Bearer(issuer, nil)).Seen(t)
	refused(needs(`"auth":{"provider":"azure"}`), `auth.provider "azure": no such provider in gateway/config/auth; existing: main`)

	if err := f.Check(kv.Delete("gateway/config/auth")); err == nil || !strings.Contains(err.Error(), "gateway/routes/shop: requireAuth") {
		t.Errorf("deleting a provider in use: %v", err)
	}
	f.Put("gateway/config/auth", `{"providers":{"main":{"authority":"ftp://issuer.test","mode":"off"}}}`)
	f.Get("/shop", gatewaytest.Bearer(issuer, nil)).WantProblem(t, 503, "route_quarantined")
	f.Put("gateway/config/auth", `{"providers":{"a":{"authority":"https://a.test"},"b":{"authority":"https://b.test"}}}`)
	f.Get("/shop", gatewaytest.Bearer(issuer, nil)).WantProblem(t, 503, "route_quarantined")
	f.Delete("gateway/config/auth")
	f.Get("/shop", gatewaytest.Bearer(issuer, nil)).WantProblem(t, 503, "route_quarantined")
}

// The provider's mode applies to routes without their own setting.
func TestProviderMode(t *testing.T) {
	f, issuer := gatewaytest.StartIssuer(t, "")
	to := gatewaytest.Backend(t, "shop")
	for id, more := range map[string]string{
		"plain": "", "public": `,"allowAnonymous":true`, "optional": `,"allowAnonymous":true,"auth":{}`, "needs": `,"requireAuth":true`,
		"observed": `,"auth":{"mode":"observe"}`, "key": `,"credentials":{"apiKey":{}}`, "fixed": "",
		"service": `,"forwardAuth":{"url":"` + to + `"}`,
	} {
		target := `"backends":["` + to + `"]`
		if id == "fixed" {
			target = `"respond":{"body":"{}"}`
		}
		f.Put("gateway/routes/"+id, `{"path":"/`+id+`",`+target+more+`}`)
	}
	f.Put("gateway/consumers/app", `{"keys":["`+gatewaytest.KeyHash("key")+`"]}`)
	valid, invalid := gatewaytest.Bearer(issuer, nil), "Authorization: Bearer x"
	const ok, missing, wrong, blocked = "", "token_missing", "token_invalid", "route_quarantined"
	for _, tt := range []struct {
		auth string
		want map[string][2]string // without a token, and with an invalid one
	}{
		{gatewaytest.Provider(""), map[string][2]string{"plain": {ok, ok}, "fixed": {ok, ok}, "needs": {missing, wrong}, "optional": {ok, wrong}, "observed": {ok, ok}}},
		{gatewaytest.Provider(`,"mode":"observe"`), map[string][2]string{"plain": {ok, ok}, "needs": {missing, wrong}}},
		{gatewaytest.Provider(`,"mode":"optional"`), map[string][2]string{"plain": {ok, wrong}, "public": {ok, ok}, "key": {ok, ok}}},
		{gatewaytest.Provider(`,"mode":"required"`), map[string][2]string{"plain": {missing, wrong}, "fixed": {missing, wrong}, "public": {ok, ok}, "optional": {ok, wrong}, "observed": {ok, ok}, "key": {ok, ok}, "service": {ok, ok}}},
		// An invalid section closes the routes that may need a token.
		{gatewaytest.Provider(`,"mode":"off","colour":1`), map[string][2]string{"plain": {ok, ok}, "needs": {blocked, blocked}, "public": {ok, ok}}},
		{gatewaytest.Provider(`,"mode":"required","colour":1`), map[string][2]string{"plain": {blocked, blocked}, "fixed": {blocked, blocked}, "public": {ok, ok}, "key": {ok, ok}}},
		{gatewaytest.Provider(`,"mode":"strict"`), map[string][2]string{"plain": {blocked, blocked}}},
		{`{"issuers":{}}`, map[string][2]string{"plain": {blocked, blocked}, "public": {ok, ok}}},
	} {
		f.Put("gateway/config/auth", tt.auth)
		for id, want := range tt.want {
			for i, header := range []string{"X-A: b", invalid, valid} {
				a := f.Get("/"+id, header, "X-API-Key: key")
				code := ok
				if i < 2 {
					code = want[i]
				} else if want[0] == blocked {
					code = blocked
				}
				if code == ok && a.StatusCode != 200 || code != ok && !strings.Contains(a.Body, `"title":"`+code+`"`) {
					t.Errorf("%s\n/%s with %s: got %d %s, want %q", tt.auth, id, header, a.StatusCode, a.Body, code)
				}
			}
		}
	}
}

func TestClaimsOfRoutes(t *testing.T) {
	f, issuer := gatewaytest.StartIssuer(t, "")
	f.Put("gateway/config/auth", gatewaytest.Provider(""))
	f.Put("gateway/routes/shop", `{"path":"/shop","backends":["`+gatewaytest.Backend(t, "shop")+`"],
		"auth":{"claims":[{"type":"role","allowedValues":["admin","owner"]},{"type":"scope","value":"orders:read"}]}}`)
	f.Get("/shop").WantProblem(t, 401, "token_missing")
	f.Get("/shop", gatewaytest.Bearer(issuer, map[string]any{"role": "owner", "scp": []string{"orders:read"}})).Seen(t)
	lacks := f.Get("/shop", gatewaytest.Bearer(issuer, map[string]any{"role": "owner"}))
	lacks.WantProblem(t, 403, "claim_missing")
	if got := lacks.Header.Get("WWW-Authenticate"); got != `Bearer realm="shop", error="insufficient_scope", error_description="The token lacks the scope orders:read.", scope="orders:read"` {
		t.Errorf("WWW-Authenticate: %s", got)
	}
	e := f.ExplainRequest("GET /shop\n" + gatewaytest.Bearer(issuer, map[string]any{"scope": "orders:read"}))
	if e.Status != 403 || e.Code != "claim_missing" || !strings.Contains(e.Detail, "the claim role with the value admin or owner") {
		t.Errorf("explained as %d %s %s", e.Status, e.Code, e.Detail)
	}
	if e := f.Explain("/shop"); e.Status != 401 || e.Code != "token_missing" {
		t.Errorf("explained as %d %s", e.Status, e.Code)
	}
}

// If a route uses API keys and tokens, both are required. The token then identifies the caller.
func TestTokenWithAPIKey(t *testing.T) {
	f, issuer := gatewaytest.StartIssuer(t, "")
	f.Put("gateway/config/auth", gatewaytest.Provider(""))
	f.Put("gateway/consumers/app", `{"keys":["`+gatewaytest.KeyHash("key")+`"]}`)
	f.Put("gateway/routes/shop", `{"path":"/shop","respond":{"body":"hello"},"credentials":{"apiKey":{}},"requireAuth":true}`)
	f.Get("/shop", gatewaytest.Bearer(issuer, nil)).WantProblem(t, 401, "credentials_missing")
	f.Get("/shop", "X-API-Key: key").WantProblem(t, 401, "token_missing")
	if a := f.Get("/shop", "X-API-Key: key", gatewaytest.Bearer(issuer, nil)); a.StatusCode != http.StatusOK {
		t.Errorf("with both: %d %s", a.StatusCode, a.Body)
	}
}

// Instances can require a token for their route. They can't require less than an operator does.
func TestAnnouncedTokens(t *testing.T) {
	f, issuer := gatewaytest.StartIssuer(t, "")
	f.Put("gateway/config/auth", gatewaytest.Provider(""))
	a := gatewaytest.AnnounceTo(t, f)
	a.Announce("auth/1", "/auth", gatewaytest.Backend(t, "auth"), "requireAuth", "true")
	a.Announce("claims/1", "/claims", gatewaytest.Backend(t, "claims"), "claims", `[{"type":"role","value":"admin"}]`)
	a.Announce("open/1", "/open", gatewaytest.Backend(t, "open"), "allowAnonymous", "true")
	token, admin := gatewaytest.Bearer(issuer, nil), gatewaytest.Bearer(issuer, map[string]any{"role": "admin"})
	a.Get("/auth").WantProblem(t, 401, "token_missing")
	a.Get("/auth", token).Seen(t)
	a.Get("/claims", token).WantProblem(t, 403, "claim_missing")
	a.Get("/claims", admin).Seen(t)
	a.Get("/open").Seen(t)

	// An operator's route without a setting of its own keeps what the instances require.
	a.Put("gateway/routes/pin", `{"path":"/pin","cluster":"claims"}`)
	a.Get("/pin").WantProblem(t, 401, "token_missing")
	a.Get("/pin", token).WantProblem(t, 403, "claim_missing")
	a.Get("/pin", admin).Seen(t)
	a.Put("gateway/routes/pin", `{"path":"/pin","split":[{"cluster":"open","weight":1},{"cluster":"claims","weight":1}]}`)
	a.Get("/pin", token).WantProblem(t, 403, "claim_missing")
	a.Get("/pin", admin).Seen(t)
	a.Put("gateway/routes/pin", `{"path":"/pin","cluster":"claims","requireAuth":true}`)
	a.Get("/pin").WantProblem(t, 401, "token_missing")
	a.Get("/pin", token).Seen(t)
	a.Put("gateway/routes/pin", `{"path":"/pin","cluster":"claims","allowAnonymous":true}`)
	a.Get("/pin").Seen(t)

	// The route follows when its instances change.
	a.Put("gateway/routes/pin", `{"path":"/pin","cluster":"open"}`)
	a.Get("/pin").Seen(t)
	a.Announce("open/1", "/open", gatewaytest.Backend(t, "open"), "claims", `[{"type":"role"}]`)
	a.Get("/pin", token).WantProblem(t, 403, "claim_missing")
	a.Announce("open/1", "/open", gatewaytest.Backend(t, "open"))
	a.Get("/pin").Seen(t)

	a.Put("gateway/config/auth", gatewaytest.Provider(`,"mode":"required"`))
	a.Get("/open").WantProblem(t, 401, "token_missing")
	a.Get("/open", token).Seen(t)
}

func TestTokensOfStaticRoutes(t *testing.T) {
	const auth = "config: {auth: {providers: {main: {authority: 'https://issuer.test', audience: shop}}}}\n"
	routes := "routes:\n  shop: {path: /shop, requireAuth: true, respond: {body: hello}}\n" +
		"  shop-preflight: {path: /shop, methods: [OPTIONS], allowAnonymous: true, respond: {status: 204}}\n"
	f, issuer := gatewaytest.StartIssuer(t, auth+routes)
	f.Get("/shop").WantProblem(t, 401, "token_missing")
	if a := f.Get("/shop", gatewaytest.Bearer(issuer, nil)); a.StatusCode != 200 {
		t.Errorf("with a token: %d %s", a.StatusCode, a.Body)
	}
	if a := f.Ask("OPTIONS", "/shop"); a.StatusCode != 204 {
		t.Errorf("preflight: %d %s", a.StatusCode, a.Body)
	}
	if err := f.Gateway.SetStatic(gatewaytest.Parse(t, routes)); err == nil || !strings.Contains(err.Error(), "gateway.yaml:2") {
		t.Errorf("a file without the provider: %v", err)
	}
	// An operator's section replaces the one of the file, also if it is not valid.
	f.Put("gateway/config/auth", `{"providers":{"main":{}}}`)
	f.Get("/shop", gatewaytest.Bearer(issuer, nil)).WantProblem(t, 503, "route_quarantined")
}

// The revocation of a token with a guarded scope takes effect on the next request.
func TestRevokedToken(t *testing.T) {
	var revoked, calls atomic.Int32
	endpoint := gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		calls.Add(1)
		if id, secret, _ := r.BasicAuth(); id != "gateway" || secret != "hunter2" {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		fmt.Fprintf(w, `{"active":%t}`, revoked.Load() == 0)
	})
	f, issuer := gatewaytest.StartIssuer(t, "")
	introspection := func(secret string) string {
		return gatewaytest.Provider(`,"requireHttpsMetadata":false,"introspection":{"scopes":["admin"],"endpoint":"` + endpoint + `","clientId":"gateway","clientSecret":"secret:` + secret + `"}`)
	}
	f.Put("gateway/secrets/client", `{"value":"hunter2"}`)
	f.Put("gateway/secrets/wrong", `{"value":"hunter3"}`)
	f.Put("gateway/config/auth", introspection("client"))
	f.Put("gateway/routes/shop", `{"path":"/shop","backends":["`+gatewaytest.Backend(t, "shop")+`"],"requireAuth":true}`)
	f.Get("/shop", gatewaytest.Bearer(issuer, nil)).Seen(t)
	if calls.Load() != 0 {
		t.Errorf("the issuer was asked about a token without the scope")
	}
	admin := gatewaytest.Bearer(issuer, map[string]any{"scope": "admin"})
	f.Get("/shop", admin).Seen(t)
	asked := calls.Load()
	e := f.ExplainRequest("GET /shop\n" + admin)
	const note = "ann of provider main; accepted if the provider says that the token was not revoked (introspection)"
	if noteOf(e, "token") != note || calls.Load() != asked {
		t.Errorf("explained as %q, with %d questions", noteOf(e, "token"), calls.Load()-asked)
	}
	revoked.Store(1)
	f.Get("/shop", admin).WantProblem(t, 401, "token_invalid")
	f.Put("gateway/config/auth", introspection("wrong"))
	f.Get("/shop", admin).WantProblem(t, 503, "introspection_failed")
	err := f.Check(kv.Put("gateway/config/auth", []byte(introspection("missing"))))
	if err == nil || !strings.Contains(err.Error(), "providers.main.introspection.clientSecret") {
		t.Errorf("a missing secret: %v", err)
	}
}
