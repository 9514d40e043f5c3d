package access_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"grapevine/gateway"
	"grapevine/gateway/auth/keyset"
	"grapevine/gateway/auth/keyset/oidctest"
	"grapevine/gateway/auth/login/logintest"
	"grapevine/gateway/gatewaytest"
	"grapevine/internal/testing/testseed"
	"grapevine/kv"
)

func TestLoginOnTwoNodes(t *testing.T) {
	var provider *logintest.Provider
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { provider.ServeHTTP(w, r) }))
	t.Cleanup(server.Close)
	provider = logintest.New(t, server.URL)
	nodes := gatewaytest.StartLogin(t, server.URL, logintest.ClientSecret, "")
	u := gatewaytest.NewUser(t)
	first := u.Open(nodes[0], "/shop/orders?page=2")
	if got := first.Seen(t); got.Target != "/shop/orders?page=2" || got.Header.Get("Cookie") != "" {
		t.Errorf("after the login, the backend got %s with the cookies %q", got.Target, got.Header.Get("Cookie"))
	}
	u.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	for _, f := range nodes {
		u.Open(f, "/shop/next").Seen(t)
		if got := u.Open(f, "/open").Seen(t); got.Header.Get("Cookie") != "" {
			t.Errorf("a backend without login got the cookies %q", got.Header.Get("Cookie"))
		}
		u.Open(f, "/admin").WantProblem(t, 403, "claim_missing")
		f.Get("/shop/x").WantProblem(t, 401, "login_required")
		f.Get("/home").Seen(t)
		if e := f.Explain("/shop/x"); e.Status != 401 || e.Code != "login_required" {
			t.Errorf("explained as %d %s", e.Status, e.Code)
		}
		if e := f.ExplainRequest("GET /shop/x\nAccept: text/html"); e.Status != 302 || e.Code != "" || e.Route != "shop" || !strings.Contains(e.Detail, "login page of the provider main") {
			t.Errorf("a page is explained as %d %s by %q: %s", e.Status, e.Code, e.Route, e.Detail)
		}
		f.Put("gateway/config/auth", `{"providers":{"main":{"authority":"ftp://issuer.test","mode":"off"}}}`)
		if got := u.Open(f, "/open").Seen(t); got.Header.Get("Cookie") != "" {
			t.Errorf("while the providers are invalid, a backend got the cookies %q", got.Header.Get("Cookie"))
		}
		u.Open(f, "/shop/next").WantProblem(t, 503, "route_quarantined")
		if e := f.Explain("/.login/main/callback"); e.AnsweredBy != "login" || e.Status != 0 || e.Route != "" {
			t.Errorf("the callback is explained as %+v", e)
		}
	}
}

func TestLoginNeedsItsProvider(t *testing.T) {
	store, err := kv.Open(kv.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { store.Close() })
	f := gatewaytest.StartWith(t, store, gateway.Options{
		Static: gatewaytest.Parse(t, ""), Secrets: gatewaytest.PlainSecrets{},
		RefreshKeys: func(context.Context, string) (*keyset.Document, error) { return nil, errors.New("no response") },
	})
	shop := kv.Put("gateway/routes/shop", []byte(`{"path":"/shop","respond":{"body":"x"},"auth":{"login":true}}`))
	auth := func(more string) kv.Op { return kv.Put("gateway/config/auth", []byte(gatewaytest.Provider(more))) }
	refused := func(want string, ops ...kv.Op) {
		t.Helper()
		if err := f.Check(ops...); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
	refused("needs a provider", shop)
	refused("auth.login: needs providers.main.login in gateway/config/auth", auth(""), shop)
	refused("login.clientSecret", auth(`,"login":{"clientId":"a","clientSecret":"secret:missing"}`))
	const introspection = `,"introspection":{"scopes":["admin"],"clientId":"a","clientSecret":"secret:client"}`
	secret := kv.Put("gateway/secrets/client", []byte(`{"value":"s"}`))
	refused(`providers.main.introspection.clientSecret "secret:client": there is no key gateway/secrets/client`, auth(introspection))
	f.Txn(secret, auth(introspection))
	refused("introspection.clientSecret", kv.Delete("gateway/secrets/client"))
	f.Txn(auth(`,"login":{"clientId":"a"}`), shop)
	refused("auth.login: needs", auth(""))
	f.Get("/shop").WantProblem(t, 401, "login_required")
	f.Get("/shop", "Accept: text/html").WantProblem(t, 503, "login_unavailable") // the issuer has no login page
	if e := f.ExplainRequest("GET /shop\nAccept: text/html"); e.Status != 503 || e.Code != "login_unavailable" {
		t.Errorf("explained as %d %s", e.Status, e.Code)
	}
	f.Txn(auth("")) // txn writes without the checks that would refuse this change
	f.Get("/shop", "Accept: text/html").WantProblem(t, 503, "route_quarantined")
}

var formAction = regexp.MustCompile(`action="([^"]+)"`)

// submit sends the form of a page.
func submit(u *gatewaytest.User, page gatewaytest.Answer, fields url.Values) gatewaytest.Answer {
	u.T.Helper()
	action := formAction.FindStringSubmatch(page.Body)
	if action == nil {
		u.T.Fatalf("%s has no form: %d %s", page.Request.URL, page.StatusCode, page.Body)
	}
	to, err := page.Request.URL.Parse(strings.ReplaceAll(action[1], "&amp;", "&"))
	if err != nil {
		u.T.Fatal(err)
	}
	return u.Send("POST", to.String(), fields)
}

// The whole login with oidc-provider: its login form, its question for consent, and its logout page.
func TestLoginAtOIDCProvider(t *testing.T) {
	provider := oidctest.Start(t)
	nodes := gatewaytest.StartLogin(t, provider.Issuer, oidctest.ClientSecret, `,"scopes":["openid","offline_access"],"parameters":{"prompt":"consent"}`)
	logIn := func(f *gatewaytest.Fixture) *gatewaytest.User {
		t.Helper()
		u := gatewaytest.NewUser(t)
		form := u.Open(f, "/shop/orders")
		consent := submit(u, form, url.Values{"prompt": {"login"}, "login": {"ann"}, "password": {"any"}})
		page := submit(u, consent, url.Values{"prompt": {"consent"}})
		if got := page.Seen(t); got.Target != "/shop/orders" || got.Header.Get("X-User-Id") != "ann" {
			t.Errorf("after the login: %s for %q", got.Target, got.Header.Get("X-User-Id"))
		}
		return u
	}
	logIn(nodes[0])
	provider.Rotate(false) // the gateways don't know the new key yet
	u := logIn(nodes[0])
	u.Open(nodes[1], "/shop/orders").Seen(t)

	// The provider asks before it logs out, and then sends the browser back.
	u.Origin = "http://" + nodes[1].Address
	question := u.Send("POST", u.Origin+"/.login/main/logout", nil)
	token := regexp.MustCompile(`name="xsrf" value="([^"]+)"`).FindStringSubmatch(question.Body)
	if token == nil {
		t.Fatalf("%s: %d %s", question.Request.URL, question.StatusCode, question.Body)
	}
	u.Origin = ""
	if after := submit(u, question, url.Values{"xsrf": {token[1]}, "logout": {"yes"}}); after.Request.URL.String() != "http://"+nodes[1].Address+"/" {
		t.Errorf("after the logout: %s", after.Request.URL)
	}
	if again := u.Open(nodes[0], "/shop/orders"); !strings.Contains(again.Body, `name="login"`) {
		t.Errorf("after the logout, want the provider's login form: %d %s", again.StatusCode, again.Body)
	}
}

// A route's own headers must not put a session into a shared cache.
func TestResponseWithASessionCookieIsNotCacheable(t *testing.T) {
	var provider *logintest.Provider
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { provider.ServeHTTP(w, r) }))
	t.Cleanup(server.Close)
	provider = logintest.New(t, server.URL)
	provider.SetLife(-time.Second) // each request renews the session
	f := gatewaytest.StartLogin(t, server.URL, logintest.ClientSecret, "")[0]
	f.Put("gateway/routes/logo", `{"path":"/logo","respond":{"body":"x"},"auth":{"login":true},
		"transforms":{"response":{"set":{"Cache-Control":"public, max-age=60","CDN-Cache-Control":"max-age=60"}}}}`)
	got := gatewaytest.NewUser(t).Open(f, "/logo")
	if h := got.Header; got.StatusCode != 200 || h.Get("Set-Cookie") == "" || h.Get("Cache-Control") != "no-store" || h.Get("CDN-Cache-Control") != "" {
		t.Errorf("got %d %v", got.StatusCode, h)
	}
}

// A session has the tenant and the scopes that a token with the same claims has, whatever login.claims lists.
func TestSessionIsTreatedLikeAToken(t *testing.T) {
	var provider *logintest.Provider
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { provider.ServeHTTP(w, r) }))
	t.Cleanup(server.Close)
	provider = logintest.New(t, server.URL)
	f := gatewaytest.StartLogin(t, server.URL, logintest.ClientSecret, "")[0]
	to := gatewaytest.Backend(t, "b")
	testseed.Check(t, func(r *rapid.T) {
		draw := func(label string, values ...string) string { return rapid.SampledFrom(values).Draw(r, label) }
		f.Put("gateway/config/auth", fmt.Sprintf(`{"providers":{"main":{"authority":%q,"audience":"shop","requireHttpsMetadata":false%s,
			"login":{"clientId":"gateway","clientSecret":"secret:shop"%s}}}}`, server.URL,
			draw("implied", "", `,"impliedScopes":{"Profile":["a"],"a":["b"]}`), draw("kept", "", `,"claims":["email"]`)))
		f.Put("gateway/config/tenancy", `{"pathPrefix":"/t","acceptUnknown":true`+draw("tenancy", "", `,"claim":"org.id"`, `,"override":"allowlist"`)+`}`)
		f.Put("gateway/routes/shop", `{"path":"/shop","backends":["`+to+`"],"auth":{"login":true,"claims":[{"type":"scope","value":"`+draw("scope", "email", "b")+`"}]}}`)
		path := draw("path", "/shop", "/t/acme/shop", "/t/globex/shop")
		outcome := func(a gatewaytest.Answer) string {
			if a.StatusCode != 200 {
				return a.Status
			}
			return "tenant " + a.Seen(t).Header.Get("X-Tenant-Id")
		}
		claims := map[string]any{"sub": "ann", "tenant_id": "acme", "org": map[string]any{"id": "globex"}}
		provider.SetUser(claims)
		session := outcome(gatewaytest.NewUser(t).Open(f, path))
		claims["iss"], claims["aud"] = server.URL, "shop"
		claims["scope"], claims["exp"] = "openid profile email", time.Now().Add(time.Hour).Unix()
		token := outcome(f.Get(path, "Authorization: Bearer "+provider.Sign(claims)))
		if session != token {
			r.Fatalf("with a session: %s; with a token: %s", session, token)
		}
	})
}
