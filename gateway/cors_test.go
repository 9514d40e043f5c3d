package gateway_test

import (
	"net/http"
	"strings"
	"testing"

	"grapevine/gateway"
	"grapevine/gateway/exchange"
	"grapevine/internal/testing/testutil"
)

const page = "Origin: https://app.example.com"

// preflight sends a CORS preflight for a request with this method and these headers.
func (f *fixture) preflight(target, method, headers string) answer {
	f.t.Helper()
	return f.ask("OPTIONS", target, page, "Access-Control-Request-Method: "+method, "Access-Control-Request-Headers: "+headers)
}

// readable reports whether a browser lets the scripts of the test's web page read the response. The test fails if
// Vary doesn't begin with Origin, because caches could then return the response to pages of other origins.
func (a answer) readable(t *testing.T) bool {
	t.Helper()
	if vary := a.Header.Values("Vary"); len(vary) == 0 || vary[0] != "Origin" {
		t.Errorf("%d: Vary is %q", a.StatusCode, vary)
	}
	return strings.Join(a.Header.Values("Access-Control-Allow-Origin"), "|") == strings.TrimPrefix(page, "Origin: ")
}

// allows reports whether the response to a preflight allows a request with this method and this header.
func (a answer) allows(t *testing.T, method, header string) bool {
	t.Helper()
	return a.readable(t) && a.StatusCode == 204 &&
		exchange.ListContains([]byte(a.Header.Get("Access-Control-Allow-Methods")), method) &&
		exchange.ListContains([]byte(a.Header.Get("Access-Control-Allow-Headers")), header)
}

// Preflights succeed without credentials and during a maintenance, and rate limits don't count them. A page can
// also read the gateway's own errors.
func TestCORSBeforeOtherSteps(t *testing.T) {
	f, _ := startIssuer(t, "")
	f.put("gateway/config/auth", provider(""))
	f.put("gateway/config/cors", `{"origins":["https://app.example.com"],"methods":["GET","PUT"],"credentials":true}`)
	f.put("gateway/policies/one", `{"limit":1,"window":"1h","by":"route"}`)
	to := `"backends":["` + backend(t, "shop") + `"]`
	for name, row := range map[string]struct {
		fields string
		status int
		code   string
	}{
		"key":     {`"credentials":{"apiKey":{}},` + to, 401, "credentials_missing"},
		"token":   {`"requireAuth":true,` + to, 401, "token_missing"},
		"client":  {`"ipDenyList":["127.0.0.1"],` + to, 403, "client_not_allowed"},
		"rate":    {`"limits":{"rate":"one"},` + to, 429, "rate_limited"},
		"down":    {`"backends":["` + testutil.RefusingURL() + `"]`, 503, "no_healthy_destination"},
		"broken":  {`"cluster":"none"`, 503, "route_quarantined"},
		"stopped": {`"cluster":"stopped"`, 503, "maintenance"},
	} {
		t.Run(name, func(t *testing.T) {
			f.put("gateway/clusters/stopped", `{"destinations":{"a":"http://127.0.0.1:1"}}`)
			f.put("gateway/maintenance/stopped", `{"enabled":true}`)
			f.put("gateway/routes/"+name, `{"path":"/`+name+`","methods":["GET","PUT"],`+row.fields+`}`)
			for range 3 { // the rate limit must not count preflights
				if got := f.preflight("/"+name, "PUT", "authorization"); !got.allows(t, "PUT", "authorization") {
					t.Errorf("the preflight got %d %v", got.StatusCode, got.Header)
				}
			}
			if name == "rate" {
				f.get("/rate", page).seen(t)
			}
			got := f.get("/"+name, page)
			got.wantProblem(t, row.status, row.code)
			if !got.readable(t) || got.Header.Get("Access-Control-Allow-Credentials") != "true" {
				t.Errorf("the page can't read %v", got.Header)
			}
		})
	}
	f.put("gateway/maintenance", `{"enabled":true}`)
	if got := f.preflight("/token", "PUT", "x"); !got.allows(t, "PUT", "x") {
		t.Errorf("during a maintenance of the gateway, the preflight got %d %v", got.StatusCode, got.Header)
	}
}

// The settings in gateway/config/cors apply to responses without a route.
func TestCORSWithoutRoute(t *testing.T) {
	f := start(t, "", func(g *gateway.Gateway) {
		g.Use(func(next exchange.Handler) exchange.Handler {
			return exchange.HandlerFunc(func(x *exchange.Exchange) {
				if next.Serve(x); strings.HasPrefix(string(x.Request.Target), "/panic") {
					panic("after the response of the route")
				}
			})
		})
	})
	f.put("gateway/config/cors", `{"origins":["https://app.example.com"]}`)
	f.put("gateway/routes/get", `{"path":"/get","methods":["GET"],"respond":{}}`)
	f.put("gateway/routes/panic", `{"path":"/panic","respond":{}}`)
	f.put("gateway/routes/own", `{"path":"/own","methods":["GET"],"respond":{},"cors":{"origins":["https://other.example"]}}`)
	for _, row := range []struct {
		method, target string
		status         int
		code           string
		readable       bool
	}{
		{"GET", "/none", 404, "no_route", true},
		{"GET", "/%00", 400, "bad_path", true},
		{"POST", "/get", 405, "method_not_allowed", true},
		{"POST", "/own", 405, "method_not_allowed", false},
		{"GET", "/panic", 500, "internal_error", true},
	} {
		got := f.ask(row.method, row.target, page)
		if got.wantProblem(t, row.status, row.code); got.readable(t) != row.readable {
			t.Errorf("%s %s: readable %t, want %t", row.method, row.target, !row.readable, row.readable)
		}
	}
	// For an unknown path, too, the preflight succeeds. The browser then sends the request, and the page can read the
	// response with status 404.
	if got := f.preflight("/none", "POST", "x"); !got.allows(t, "POST", "x") {
		t.Errorf("the preflight for an unknown path got %d %v", got.StatusCode, got.Header)
	}

	f.put("gateway/config/edge", `{"permitLimit":1,"windowSeconds":3600}`)
	f.get("/get", page)
	got := f.get("/get", page)
	if got.wantProblem(t, 429, "rate_limited"); !got.readable(t) {
		t.Errorf("the page can't read the 429 of gateway/config/edge: %v", got.Header)
	}
	f.delete("gateway/config/edge")

	f.put("gateway/config/https", `{"redirect":true}`)
	if got := f.get("/get", page); got.StatusCode != 308 || !got.readable(t) {
		t.Errorf("the redirect to https got %d %v", got.StatusCode, got.Header)
	}
}

// The gateway answers a preflight with the CORS settings of the route that would get the announced request.
func TestRouteOfPreflight(t *testing.T) {
	f := start(t, "")
	to := `"backends":["` + backend(t, "b") + `"]`
	cors := func(header string) string {
		return `"cors":{"origins":["https://app.example.com"],"methods":["*"],"headers":["` + header + `"]},`
	}
	f.put("gateway/routes/read", `{"path":"/a","methods":["GET"],`+cors("X-Read")+to+`}`)
	f.put("gateway/routes/write", `{"path":"/a","methods":["PUT","POST"],`+cors("X-Write")+to+`}`)
	f.put("gateway/routes/beta", `{"path":"/a","methods":["PUT"],"headers":[{"name":"X-Beta","value":"1"}],`+cors("X-Beta")+to+`}`)
	f.put("gateway/routes/plain", `{"path":"/b",`+to+`}`)
	f.put("gateway/routes/backend", `{"path":"/c","cors":false,`+to+`}`)
	for _, row := range []struct{ target, method, headers, want string }{
		{"/a", "GET", "x-read", "X-Read"},
		{"/a", "PUT", "x-write", "X-Write"},
		{"/a", "PUT", "x-other, x-beta", "X-Beta"},
		{"/a", "DELETE", "x", "X-Read"}, // the preflight succeeds, and the request then gets a 405 that the page can read
	} {
		if got := f.preflight(row.target, row.method, row.headers); !got.allows(t, row.method, row.want) {
			t.Errorf("%s %s with %s: got %d %v, want %s", row.method, row.target, row.headers, got.StatusCode, got.Header, row.want)
		}
	}
	if got := f.ask("DELETE", "/a", page); got.StatusCode != 405 || !got.readable(t) {
		t.Errorf("DELETE: %d %v", got.StatusCode, got.Header)
	}
	// If CORS is not configured for a route, its backend gets the preflights. Backends always get all other
	// OPTIONS requests.
	if got := f.preflight("/b", "PUT", "x").seen(t); got.Method != "OPTIONS" || got.Header.Get("Access-Control-Request-Method") != "PUT" {
		t.Errorf("the backend got %+v", got)
	}
	f.put("gateway/config/cors", `{"origins":["*"]}`)
	f.preflight("/c", "PUT", "x").seen(t)
	f.ask("OPTIONS", "/b", page).seen(t)
	if got := f.preflight("/b", "PUT", "x"); got.StatusCode != 204 || got.Header.Get("Access-Control-Allow-Origin") != "*" {
		t.Errorf("after a change of gateway/config/cors: %d %v", got.StatusCode, got.Header)
	}
}

func TestWebSocketOfOtherOrigin(t *testing.T) {
	if overNetHTTP {
		t.Skip("net/http's server forwards no upgrades")
	}
	f := start(t, "")
	f.put("gateway/routes/ws", `{"path":"/ws","cors":{"origins":["https://app.example.com"]},"backends":["`+serve(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Connection", "Upgrade")
		w.Header().Set("Upgrade", "websocket")
		w.WriteHeader(http.StatusSwitchingProtocols)
	})+`"]}`)
	shake := func(origin string) answer {
		return f.raw("GET /ws HTTP/1.1\nHost: gateway.test\nConnection: Upgrade\nUpgrade: websocket\nSec-WebSocket-Version: 13\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\nOrigin: " + origin + "\n\n")
	}
	shake("https://evil.example").wantProblem(t, 403, "origin_not_allowed")
	for _, origin := range []string{"https://app.example.com", "http://gateway.test"} {
		if got := shake(origin); got.StatusCode != 101 {
			t.Errorf("%s: %d %s", origin, got.StatusCode, got.body)
		}
	}
}

func TestExplainCORS(t *testing.T) {
	f := start(t, "")
	f.put("gateway/routes/a", `{"path":"/a","methods":["PUT"],"cors":{"origins":["https://app.example.com"],"methods":["PUT"]},"credentials":{"apiKey":{}},"backends":["http://127.0.0.1:1"]}`)
	for _, row := range []struct {
		request string
		status  int
		note    string
	}{
		{"PUT /a\n" + page, 401, "pages of https://app.example.com can read the response"},
		{"PUT /a\nOrigin: null", 401, "pages of null can't read the response, because cors.origins does not contain their origin"},
		{"OPTIONS /a\n" + page + "\nAccess-Control-Request-Method: PUT", 204, "pages of https://app.example.com can read the response"},
		{"OPTIONS /a\n" + page + "\nAccess-Control-Request-Method: DELETE", 204, "pages of https://app.example.com can't use DELETE, because cors.methods does not contain it"},
		{"PUT /a\nUpgrade: websocket\nOrigin: null", 403, "pages of null can't read the response, because cors.origins does not contain their origin"},
		{"OPTIONS /a\nOrigin: null\nAccess-Control-Request-Method: PUT", 403, "pages of null can't read the response, because cors.origins does not contain their origin"},
	} {
		e := f.explainRequest(row.request)
		if e.Route != "a" || e.Status != row.status || len(e.Steps) == 0 || e.Steps[0].Name != "cors" || e.Steps[0].Note != row.note {
			t.Errorf("%s\ngot %+v", row.request, e)
		}
	}
}

// A page can read the 503 of a route with an invalid configuration, unless the route's CORS settings are invalid
// too.
func TestCORSOfInvalidRoute(t *testing.T) {
	f := start(t, "")
	f.put("gateway/routes/a", `{"path":"/a","cluster":"none","cors":{"origins":["https://app.example.com"]}}`)
	f.put("gateway/routes/b", `{"path":"/b","respond":{},"cors":{"origins":["https://app.example.com","null"]}}`)
	if got := f.preflight("/a", "POST", "x"); !got.allows(t, "POST", "x") {
		t.Errorf("the preflight got %d %v", got.StatusCode, got.Header)
	}
	got := f.get("/a", page)
	if got.wantProblem(t, 503, "route_quarantined"); !got.readable(t) {
		t.Errorf("the page can't read %v", got.Header)
	}
	got = f.get("/b", page)
	if got.wantProblem(t, 503, "route_quarantined"); got.Header.Get("Access-Control-Allow-Origin") != "" {
		t.Errorf("settings that are not valid apply: %v", got.Header)
	}
}
