package gateway_test

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"grapevine/gateway/credentials"
	"grapevine/internal/testing/testutil"
)

func keyHash(key string) string {
	sum := sha256.Sum256([]byte(key))
	return hex.EncodeToString(sum[:])
}

func basicAuth(name, password string) string {
	r, _ := http.NewRequest("GET", "/", nil)
	r.SetBasicAuth(name, password)
	return "Authorization: " + r.Header.Get("Authorization")
}

// shown starts a backend that responds with the credentials it received. It returns the backend's address.
func shown(t *testing.T) string {
	return serve(t, func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, "%s key=%q authorization=%t", r.URL.RequestURI(), r.Header.Get("X-API-Key"), r.Header.Get("Authorization") != "")
	})
}

func TestAPIKeysOfConsumers(t *testing.T) {
	f := start(t, "")
	f.put("gateway/routes/shop", `{"path":"/shop","backends":["`+shown(t)+`"],"credentials":{"apiKey":{"query":"key"}}}`)
	f.get("/shop", "X-API-Key: new").wantProblem(t, 401, "credentials_wrong") // there are no consumers yet
	f.put("gateway/consumers/app", `{"keys":["`+keyHash("old")+`","`+keyHash("new")+`"],"routes":["sh*"]}`)
	f.put("gateway/consumers/other", `{"keys":["`+keyHash("other")+`"],"routes":["pay"]}`)
	for _, request := range []struct{ path, header string }{{"/shop?a=1", "X-API-Key: new"}, {"/shop?a=1", "X-API-Key: old"}, {"/shop?key=new&a=1", "X: y"}, {"/shop?a=1&key=old", "X: y"}} {
		if got := f.get(request.path, request.header); got.StatusCode != 200 || got.body != `/shop?a=1 key="" authorization=false` {
			t.Errorf("%v: %d %s", request, got.StatusCode, got.body)
		}
	}
	f.get("/shop").wantProblem(t, 401, "credentials_missing")
	f.get("/shop", "X-API-Key: wrong").wantProblem(t, 401, "credentials_wrong")
	f.get("/shop?key=new", "X-API-Key: new").wantProblem(t, 401, "credentials_ambiguous")
	f.get("/shop", "X-API-Key: other").wantProblem(t, 403, "consumer_not_allowed")
	if e := f.explain("/shop"); e.Status != 401 || e.Code != "credentials_missing" {
		t.Errorf("explained as %+v", e)
	}
	f.put("gateway/consumers/app", `{"keys":["`+keyHash("new")+`"]}`)
	f.get("/shop", "X-API-Key: old").wantProblem(t, 401, "credentials_wrong")
	// If two consumers have the same key, requests with this key are refused.
	f.put("gateway/consumers/twin", `{"keys":["`+keyHash("new")+`"]}`)
	f.get("/shop", "X-API-Key: new").wantProblem(t, 401, "credentials_wrong")
	f.put("gateway/consumers/twin", `{"keys":[]}`)
	if got := f.get("/shop", "X-API-Key: new"); got.StatusCode != 200 {
		t.Errorf("without the twin: %d", got.StatusCode)
	}
	// This route doesn't check tokens, so the gateway forwards the token to the backend.
	f.put("gateway/routes/both", `{"path":"/both","backends":["`+shown(t)+`"],"credentials":{"apiKey":{},"basic":true}}`)
	if got := f.get("/both", "X-API-Key: new", "Authorization: Bearer x"); got.body != `/both key="" authorization=true` {
		t.Errorf("bearer token: %d %s", got.StatusCode, got.body)
	}
	f.put("gateway/consumers/app", `{"keys":["`+keyHash("new")+`"],"enabled":false}`)
	f.get("/shop", "X-API-Key: new").wantProblem(t, 401, "credentials_wrong")
}

func TestPasswordsOfConsumers(t *testing.T) {
	f := start(t, "")
	hash, err := credentials.HashPassword([]byte("pass:word"))
	if err != nil {
		t.Fatal(err)
	}
	f.put("gateway/consumers/ann", `{"password":"`+hash+`"}`)
	f.put("gateway/routes/shop", `{"path":"/shop","backends":["`+shown(t)+`"],"credentials":{"basic":true}}`)
	f.put("gateway/routes/raw", `{"path":"/raw","backends":["`+shown(t)+`"],"credentials":{"basic":true,"forward":true}}`)
	for path, want := range map[string]string{"/shop": `/shop key="" authorization=false`, "/raw": `/raw key="" authorization=true`} {
		for range 2 { // the second time, the result is cached
			if got := f.get(path, basicAuth("Ann", "pass:word")); got.StatusCode != 200 || got.body != want {
				t.Errorf("%s: %d %s", path, got.StatusCode, got.body)
			}
		}
	}
	missing := f.get("/shop")
	missing.wantProblem(t, 401, "credentials_missing")
	if challenge := missing.Header.Get("WWW-Authenticate"); !strings.HasPrefix(challenge, `Basic realm="shop"`) {
		t.Errorf("WWW-Authenticate: %s", challenge)
	}
	for _, wrong := range []string{basicAuth("ann", "password"), basicAuth("bob", "pass:word"), basicAuth("", ""), "Authorization: Basic ?", basicAuth("ann", "pass:word"+strings.Repeat("x", 100))} {
		f.get("/shop", wrong).wantProblem(t, 401, "credentials_wrong")
	}
	f.get("/shop", "Authorization: Bearer x").wantProblem(t, 401, "credentials_missing")
	f.get("/shop", basicAuth("ann", "pass:word"), basicAuth("ann", "x")).wantProblem(t, 401, "credentials_ambiguous")
}

func TestConsumersInFiles(t *testing.T) {
	f := start(t, `
routes:
  shop: {path: /shop, backends: ["`+shown(t)+`"], credentials: {apiKey: {}}}
consumers:
  app: {keys: [`+keyHash("file")+`]}
  off: {keys: [`+keyHash("off")+`], enabled: false}
`)
	want := func(key string, status int) {
		t.Helper()
		if got := f.get("/shop", "X-API-Key: "+key); got.StatusCode != status {
			t.Errorf("%s: got %d, want %d", key, got.StatusCode, status)
		}
	}
	want("file", 200)
	want("off", 401)
	f.put("gateway/consumers/app", `{"keys":["`+keyHash("key")+`"]}`) // replaces the one in the file
	want("file", 401)
	want("key", 200)
}

func TestExposure(t *testing.T) {
	own := shown(t)
	f := start(t, `
routes:
  static: {path: /static, backends: ["`+own+`"], limits: {maxConcurrent: 1}}
  moved: {path: /moved, redirect: {to: /static}}
consumers:
  all: {keys: [`+keyHash("all")+`]}
  some: {keys: [`+keyHash("some")+`], routes: [static]}
config:
  headers: {trustAllProxies: true}
`)
	f.put("gateway/routes/everyone", `{"path":"/everyone","backends":["`+own+`"],"clients":["0.0.0.0/0"]}`)
	f.put("gateway/routes/safe", `{"path":"/safe","backends":["`+own+`"],"credentials":{"basic":true},"limits":{"maxConcurrent":1}}`)
	f.put("gateway/routes/office", `{"path":"/office","backends":["`+own+`"],"ipAllowList":["10.0.0.0/8"],"limits":{"maxConcurrent":1}}`)
	f.put("gateway/routes/login", `{"path":"/login","backends":["`+own+`"],"forwardAuth":{"url":"`+own+`"},"limits":{"maxConcurrent":1}}`)
	f.put("gateway/maintenance/static", `{"enabled":true,"allow":["::/0"]}`)
	e := f.gateway.Table().Exposure()
	if !slices.Equal(e.Open, []string{"everyone", "static"}) || !slices.Equal(e.Unlimited, []string{"everyone"}) || !slices.Equal(e.Unbound, []string{"all"}) {
		t.Errorf("got %+v", e)
	}
	if len(e.Notices) != 2 || e.Notices[0].Field != "trustAllProxies" || e.Notices[0].Line == 0 || e.Notices[1].Field != "allow[0]" {
		t.Errorf("notices %v", e.Notices)
	}
	f.put("gateway/config/headers", `{}`) // replaces the section in the file
	if e := f.gateway.Table().Exposure(); len(e.Notices) != 1 {
		t.Errorf("notices %v", e.Notices)
	}
}

func TestUsersOfARouteReplaceConsumers(t *testing.T) {
	f := start(t, "")
	const password = "{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=" // of "password"
	f.put("gateway/consumers/bob", `{"password":"`+password+`"}`)
	f.put("gateway/routes/own", `{"path":"/own","backends":["`+backend(t, "b")+`"],"credentials":{"basic":true,"realm":"Staff","users":"ann:`+password+`"}}`)
	f.put("gateway/routes/other", `{"path":"/other","respond":{},"credentials":{"basic":true}}`)
	if got := f.get("/own", basicAuth("ann", "password")).seen(t).Header.Get("X-User-Id"); got != "own:ann" {
		t.Errorf("got the caller %q", got)
	}
	testutil.Contains(t, f.get("/own").Header.Get("WWW-Authenticate"), `realm="Staff"`)
	f.get("/own", basicAuth("ann", "wrong")).wantProblem(t, 401, "credentials_wrong")
	f.get("/own", basicAuth("bob", "password")).wantProblem(t, 401, "credentials_wrong")
	f.get("/other", basicAuth("ann", "password")).wantProblem(t, 401, "credentials_wrong")
}

func TestHTTPSOnlyComesBeforeCredentials(t *testing.T) {
	f := start(t, "config: {headers: {trustedProxies: [127.0.0.1]}}")
	f.put("gateway/routes/r", `{"path":"/r","respond":{},"httpsOnly":true,"credentials":{"basic":true}}`)
	if got := f.raw("GET /r?a HTTP/1.1\nHost: h:8080\nConnection: close\n\n"); got.StatusCode != 308 || got.Header.Get("Location") != "https://h/r?a" {
		t.Errorf("got %d with %v", got.StatusCode, got.Header)
	}
	f.get("/r", "X-Forwarded-Proto: https").wantProblem(t, 401, "credentials_missing")
}
