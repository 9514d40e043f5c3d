package access_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"grapevine/gateway/auth/credentials"
	"grapevine/gateway/gatewaytest"
	"grapevine/internal/testing/testutil"
)

func basicAuth(name, password string) string {
	r, _ := http.NewRequest("GET", "/", nil)
	r.SetBasicAuth(name, password)
	return "Authorization: " + r.Header.Get("Authorization")
}

// shown starts a backend that responds with the credentials it received. It returns the backend's address.
func shown(t *testing.T) string {
	return gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, "%s key=%q authorization=%t", r.URL.RequestURI(), r.Header.Get("X-API-Key"), r.Header.Get("Authorization") != "")
	})
}

func TestAPIKeysOfConsumers(t *testing.T) {
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/shop", `{"path":"/shop","backends":["`+shown(t)+`"],"credentials":{"apiKey":{"query":"key"}}}`)
	f.Get("/shop", "X-API-Key: new").WantProblem(t, 401, "credentials_wrong") // there are no consumers yet
	f.Put("gateway/consumers/app", `{"keys":["`+gatewaytest.KeyHash("old")+`","`+gatewaytest.KeyHash("new")+`"],"routes":["sh*"]}`)
	f.Put("gateway/consumers/other", `{"keys":["`+gatewaytest.KeyHash("other")+`"],"routes":["pay"]}`)
	for _, request := range []struct{ path, header string }{{"/shop?a=1", "X-API-Key: new"}, {"/shop?a=1", "X-API-Key: old"}, {"/shop?key=new&a=1", "X: y"}, {"/shop?a=1&key=old", "X: y"}} {
		if got := f.Get(request.path, request.header); got.StatusCode != 200 || got.Body != `/shop?a=1 key="" authorization=false` {
			t.Errorf("%v: %d %s", request, got.StatusCode, got.Body)
		}
	}
	f.Get("/shop").WantProblem(t, 401, "credentials_missing")
	f.Get("/shop", "X-API-Key: wrong").WantProblem(t, 401, "credentials_wrong")
	f.Get("/shop?key=new", "X-API-Key: new").WantProblem(t, 401, "credentials_ambiguous")
	for _, query := range []string{"key=new&a=1;key=2", "a=1;key=new", "key=new%"} {
		f.Get("/shop?"+query).WantProblem(t, 400, "ambiguous_query")
		f.Get("/shop?"+query, "X-API-Key: new").WantProblem(t, 400, "ambiguous_query")
	}
	if got := f.Get("/shop?monkey=1;2", "X-API-Key: new"); got.StatusCode != 200 {
		t.Errorf("an ambiguous query without a key: %d %s", got.StatusCode, got.Body)
	}
	f.Get("/shop", "X-API-Key: other").WantProblem(t, 403, "consumer_not_allowed")
	if e := f.Explain("/shop"); e.Status != 401 || e.Code != "credentials_missing" {
		t.Errorf("explained as %+v", e)
	}
	f.Put("gateway/consumers/app", `{"keys":["`+gatewaytest.KeyHash("new")+`"]}`)
	f.Get("/shop", "X-API-Key: old").WantProblem(t, 401, "credentials_wrong")
	// If two consumers have the same key, requests with this key are refused.
	f.Put("gateway/consumers/twin", `{"keys":["`+gatewaytest.KeyHash("new")+`"]}`)
	f.Get("/shop", "X-API-Key: new").WantProblem(t, 401, "credentials_wrong")
	f.Put("gateway/consumers/twin", `{"keys":[]}`)
	if got := f.Get("/shop", "X-API-Key: new"); got.StatusCode != 200 {
		t.Errorf("without the twin: %d", got.StatusCode)
	}
	// This route doesn't check tokens, so the gateway forwards the token to the backend.
	f.Put("gateway/routes/both", `{"path":"/both","backends":["`+shown(t)+`"],"credentials":{"apiKey":{},"basic":true}}`)
	if got := f.Get("/both", "X-API-Key: new", "Authorization: Bearer x"); got.Body != `/both key="" authorization=true` {
		t.Errorf("bearer token: %d %s", got.StatusCode, got.Body)
	}
	f.Put("gateway/consumers/app", `{"keys":["`+gatewaytest.KeyHash("new")+`"],"enabled":false}`)
	f.Get("/shop", "X-API-Key: new").WantProblem(t, 401, "credentials_wrong")
}

func TestPasswordsOfConsumers(t *testing.T) {
	f := gatewaytest.Start(t, "")
	hash, err := credentials.HashPassword([]byte("pass:word"))
	if err != nil {
		t.Fatal(err)
	}
	f.Put("gateway/consumers/ann", `{"password":"`+hash+`"}`)
	f.Put("gateway/routes/shop", `{"path":"/shop","backends":["`+shown(t)+`"],"credentials":{"basic":true}}`)
	f.Put("gateway/routes/raw", `{"path":"/raw","backends":["`+shown(t)+`"],"credentials":{"basic":true,"forward":true}}`)
	for path, want := range map[string]string{"/shop": `/shop key="" authorization=false`, "/raw": `/raw key="" authorization=true`} {
		for range 2 { // the second time, the result is cached
			if got := f.Get(path, basicAuth("Ann", "pass:word")); got.StatusCode != 200 || got.Body != want {
				t.Errorf("%s: %d %s", path, got.StatusCode, got.Body)
			}
		}
	}
	missing := f.Get("/shop")
	missing.WantProblem(t, 401, "credentials_missing")
	if challenge := missing.Header.Get("WWW-Authenticate"); !strings.HasPrefix(challenge, `Basic realm="shop"`) {
		t.Errorf("WWW-Authenticate: %s", challenge)
	}
	for _, wrong := range []string{basicAuth("ann", "password"), basicAuth("bob", "pass:word"), basicAuth("", ""), "Authorization: Basic ?", basicAuth("ann", "pass:word"+strings.Repeat("x", 100))} {
		f.Get("/shop", wrong).WantProblem(t, 401, "credentials_wrong")
	}
	f.Get("/shop", "Authorization: Bearer x").WantProblem(t, 401, "credentials_missing")
	f.Get("/shop", basicAuth("ann", "pass:word"), basicAuth("ann", "x")).WantProblem(t, 401, "credentials_ambiguous")
}

func TestConsumersInFiles(t *testing.T) {
	f := gatewaytest.Start(t, `
routes:
  shop: {path: /shop, backends: ["`+shown(t)+`"], credentials: {apiKey: {}}}
consumers:
  app: {keys: [`+gatewaytest.KeyHash("file")+`]}
  off: {keys: [`+gatewaytest.KeyHash("off")+`], enabled: false}
`)
	want := func(key string, status int) {
		t.Helper()
		if got := f.Get("/shop", "X-API-Key: "+key); got.StatusCode != status {
			t.Errorf("%s: got %d, want %d", key, got.StatusCode, status)
		}
	}
	want("file", 200)
	want("off", 401)
	f.Put("gateway/consumers/app", `{"keys":["`+gatewaytest.KeyHash("key")+`"]}`) // replaces the one in the file
	want("file", 401)
	want("key", 200)
}

func TestExposure(t *testing.T) {
	own := shown(t)
	f := gatewaytest.Start(t, `
routes:
  static: {path: /static, backends: ["`+own+`"], limits: {maxConcurrent: 1}}
  moved: {path: /moved, redirect: {to: /static}}
consumers:
  all: {keys: [`+gatewaytest.KeyHash("all")+`]}
  some: {keys: [`+gatewaytest.KeyHash("some")+`], routes: [static]}
config:
  headers: {trustAllProxies: true}
`)
	f.Put("gateway/routes/everyone", `{"path":"/everyone","backends":["`+own+`"],"clients":["0.0.0.0/0"]}`)
	f.Put("gateway/routes/safe", `{"path":"/safe","backends":["`+own+`"],"credentials":{"basic":true},"limits":{"maxConcurrent":1}}`)
	f.Put("gateway/routes/office", `{"path":"/office","backends":["`+own+`"],"ipAllowList":["10.0.0.0/8"],"limits":{"maxConcurrent":1}}`)
	f.Put("gateway/routes/login", `{"path":"/login","backends":["`+own+`"],"forwardAuth":{"url":"`+own+`"},"limits":{"maxConcurrent":1}}`)
	f.Put("gateway/maintenance/static", `{"enabled":true,"allow":["::/0"]}`)
	e := f.Gateway.Table().Exposure()
	if !slices.Equal(e.Open, []string{"everyone", "static"}) || !slices.Equal(e.Unlimited, []string{"everyone"}) || !slices.Equal(e.Unbound, []string{"all"}) {
		t.Errorf("got %+v", e)
	}
	if len(e.Notices) != 2 || e.Notices[0].Field != "trustAllProxies" || e.Notices[0].Line == 0 || e.Notices[1].Field != "allow[0]" {
		t.Errorf("notices %v", e.Notices)
	}
	f.Put("gateway/config/headers", `{}`) // replaces the section in the file
	if e := f.Gateway.Table().Exposure(); len(e.Notices) != 1 {
		t.Errorf("notices %v", e.Notices)
	}
}

func TestUsersOfARouteReplaceConsumers(t *testing.T) {
	f := gatewaytest.Start(t, "")
	const password = "{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=" // of "password"
	f.Put("gateway/consumers/bob", `{"password":"`+password+`"}`)
	f.Put("gateway/routes/own", `{"path":"/own","backends":["`+gatewaytest.Backend(t, "b")+`"],"credentials":{"basic":true,"realm":"Staff","users":"ann:`+password+`"}}`)
	f.Put("gateway/routes/other", `{"path":"/other","respond":{},"credentials":{"basic":true}}`)
	if got := f.Get("/own", basicAuth("ann", "password")).Seen(t).Header.Get("X-User-Id"); got != "own:ann" {
		t.Errorf("got the caller %q", got)
	}
	testutil.Contains(t, f.Get("/own").Header.Get("WWW-Authenticate"), `realm="Staff"`)
	f.Get("/own", basicAuth("ann", "wrong")).WantProblem(t, 401, "credentials_wrong")
	f.Get("/own", basicAuth("bob", "password")).WantProblem(t, 401, "credentials_wrong")
	f.Get("/other", basicAuth("ann", "password")).WantProblem(t, 401, "credentials_wrong")
}

func TestHTTPSOnlyComesBeforeCredentials(t *testing.T) {
	f := gatewaytest.Start(t, "config: {headers: {trustedProxies: [127.0.0.1]}}")
	f.Put("gateway/routes/r", `{"path":"/r","respond":{},"httpsOnly":true,"credentials":{"basic":true}}`)
	if got := f.Raw("GET /r?a HTTP/1.1\nHost: h:8080\nConnection: close\n\n"); got.StatusCode != 308 || got.Header.Get("Location") != "https://h/r?a" {
		t.Errorf("got %d with %v", got.StatusCode, got.Header)
	}
	f.Get("/r", "X-Forwarded-Proto: https").WantProblem(t, 401, "credentials_missing")
}
