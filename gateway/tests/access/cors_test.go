package access_test

import (
	"net/http"
	"strings"
	"testing"

	"grapevine/gateway"
	"grapevine/gateway/exchange"
	"grapevine/gateway/gatewaytest"
	"grapevine/internal/testing/testutil"
)

const page = "Origin: https://app.example.com"

// preflight sends a CORS preflight for a request with this method and these headers.
func preflight(f *gatewaytest.Fixture, target, method, headers string) gatewaytest.Answer {
	f.T.Helper()
	return f.Ask("OPTIONS", target, page, "Access-Control-Request-Method: "+method, "Access-Control-Request-Headers: "+headers)
}

// readable reports whether a browser lets the scripts of the test's web page read the response. The test fails if
// Vary doesn't begin with Origin, because caches could then return the response to pages of other origins.
func readable(a gatewaytest.Answer, t *testing.T) bool {
	t.Helper()
	if vary := a.Header.Values("Vary"); len(vary) == 0 || vary[0] != "Origin" {
		t.Errorf("%d: Vary is %q", a.StatusCode, vary)
	}
	return strings.Join(a.Header.Values("Access-Control-Allow-Origin"), "|") == strings.TrimPrefix(page, "Origin: ")
}

// allows reports whether the response to a preflight allows a request with this method and this header.
func allows(a gatewaytest.Answer, t *testing.T, method, header string) bool {
	t.Helper()
	return readable(a, t) && a.StatusCode == 204 &&
		exchange.ListContains([]byte(a.Header.Get("Access-Control-Allow-Methods")), method) &&
		exchange.ListContains([]byte(a.Header.Get("Access-Control-Allow-Headers")), header)
}

// Preflights succeed without credentials and during a maintenance, and rate limits don't count them. A page can
// also read the gateway's own errors.
func TestCORSBeforeOtherSteps(t *testing.T) {
	f, _ := gatewaytest.StartIssuer(t, "")
	f.Put("gateway/config/auth", gatewaytest.Provider(""))
	f.Put("gateway/config/cors", `{"origins":["https://app.example.com"],"methods":["GET","PUT"],"credentials":true}`)
	f.Put("gateway/policies/one", `{"limit":1,"window":"1h","by":"route"}`)
	to := `"backends":["` + gatewaytest.Backend(t, "shop") + `"]`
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
			f.Put("gateway/clusters/stopped", `{"destinations":{"a":"http://127.0.0.1:1"}}`)
			f.Put("gateway/maintenance/stopped", `{"enabled":true}`)
			f.Put("gateway/routes/"+name, `{"path":"/`+name+`","methods":["GET","PUT"],`+row.fields+`}`)
			for range 3 { // the rate limit must not count preflights
				if got := preflight(f, "/"+name, "PUT", "authorization"); !allows(got, t, "PUT", "authorization") {
					t.Errorf("the preflight got %d %v", got.StatusCode, got.Header)
				}
			}
			if name == "rate" {
				f.Get("/rate", page).Seen(t)
			}
			got := f.Get("/"+name, page)
			got.WantProblem(t, row.status, row.code)
			if !readable(got, t) || got.Header.Get("Access-Control-Allow-Credentials") != "true" {
				t.Errorf("the page can't read %v", got.Header)
			}
		})
	}
	f.Put("gateway/maintenance", `{"enabled":true}`)
	if got := preflight(f, "/token", "PUT", "x"); !allows(got, t, "PUT", "x") {
		t.Errorf("during a maintenance of the gateway, the preflight got %d %v", got.StatusCode, got.Header)
	}
}

// The settings in gateway/config/cors apply to responses without a route.
func TestCORSWithoutRoute(t *testing.T) {
	f := gatewaytest.Start(t, "", func(g *gateway.Gateway) {
		g.Use(func(next exchange.Handler) exchange.Handler {
			return exchange.HandlerFunc(func(x *exchange.Exchange) {
				if next.Serve(x); strings.HasPrefix(string(x.Request.Target), "/panic") {
					panic("after the response of the route, on purpose")
				}
			})
		})
	})
	f.Put("gateway/config/cors", `{"origins":["https://app.example.com"]}`)
	f.Put("gateway/routes/get", `{"path":"/get","methods":["GET"],"respond":{}}`)
	f.Put("gateway/routes/panic", `{"path":"/panic","respond":{}}`)
	f.Put("gateway/routes/own", `{"path":"/own","methods":["GET"],"respond":{},"cors":{"origins":["https://other.example"]}}`)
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
		got := f.Ask(row.method, row.target, page)
		if got.WantProblem(t, row.status, row.code); readable(got, t) != row.readable {
			t.Errorf("%s %s: readable %t, want %t", row.method, row.target, !row.readable, row.readable)
		}
	}
	// For an unknown path, too, the preflight succeeds. The browser then sends the request, and the page can read the
	// response with status 404.
	if got := preflight(f, "/none", "POST", "x"); !allows(got, t, "POST", "x") {
		t.Errorf("the preflight for an unknown path got %d %v", got.StatusCode, got.Header)
	}

	f.Put("gateway/config/edge", `{"permitLimit":1,"windowSeconds":3600}`)
	f.Get("/get", page)
	got := f.Get("/get", page)
	if got.WantProblem(t, 429, "rate_limited"); !readable(got, t) {
		t.Errorf("the page can't read the 429 of gateway/config/edge: %v", got.Header)
	}
	f.Delete("gateway/config/edge")

	f.Put("gateway/config/https", `{"redirect":true}`)
	if got := f.Get("/get", page); got.StatusCode != 308 || !readable(got, t) {
		t.Errorf("the redirect to https got %d %v", got.StatusCode, got.Header)
	}
}

// The gateway answers a preflight with the CORS settings of the route that would get the announced request.
func TestRouteOfPreflight(t *testing.T) {
	f := gatewaytest.Start(t, "")
	to := `"backends":["` + gatewaytest.Backend(t, "b") + `"]`
	cors := func(header string) string {
		return `"cors":{"origins":["https://app.example.com"],"methods":["*"],"headers":["` + header + `"]},`
	}
	f.Put("gateway/routes/read", `{"path":"/a","methods":["GET"],`+cors("X-Read")+to+`}`)
	f.Put("gateway/routes/write", `{"path":"/a","methods":["PUT","POST"],`+cors("X-Write")+to+`}`)
	f.Put("gateway/routes/beta", `{"path":"/a","methods":["PUT"],"headers":[{"name":"X-Beta","value":"1"}],`+cors("X-Beta")+to+`}`)
	f.Put("gateway/routes/plain", `{"path":"/b",`+to+`}`)
	f.Put("gateway/routes/backend", `{"path":"/c","cors":false,`+to+`}`)
	for _, row := range []struct{ target, method, headers, want string }{
		{"/a", "GET", "x-read", "X-Read"},
		{"/a", "PUT", "x-write", "X-Write"},
		{"/a", "PUT", "x-other, x-beta", "X-Beta"},
		{"/a", "DELETE", "x", "X-Read"}, // the preflight succeeds, and the request then gets a 405 that the page can read
	} {
		if got := preflight(f, row.target, row.method, row.headers); !allows(got, t, row.method, row.want) {
			t.Errorf("%s %s with %s: got %d %v, want %s", row.method, row.target, row.headers, got.StatusCode, got.Header, row.want)
		}
	}
	if got := f.Ask("DELETE", "/a", page); got.StatusCode != 405 || !readable(got, t) {
		t.Errorf("DELETE: %d %v", got.StatusCode, got.Header)
	}
	// If CORS is not configured for a route, its backend gets the preflights. Backends always get all other
	// OPTIONS requests.
	if got := preflight(f, "/b", "PUT", "x").Seen(t); got.Method != "OPTIONS" || got.Header.Get("Access-Control-Request-Method") != "PUT" {
		t.Errorf("the backend got %+v", got)
	}
	f.Put("gateway/config/cors", `{"origins":["*"]}`)
	preflight(f, "/c", "PUT", "x").Seen(t)
	f.Ask("OPTIONS", "/b", page).Seen(t)
	if got := preflight(f, "/b", "PUT", "x"); got.StatusCode != 204 || got.Header.Get("Access-Control-Allow-Origin") != "*" {
		t.Errorf("after a change of gateway/config/cors: %d %v", got.StatusCode, got.Header)
	}
}

func TestWebSocketOfOtherOrigin(t *testing.T) {
	if gatewaytest.OverNetHTTP {
		t.Skip("net/http's server forwards no upgrades")
	}
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/ws", `{"path":"/ws","cors":{"origins":["https://app.example.com"]},"backends":["`+gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Connection", "Upgrade")
		w.Header().Set("Upgrade", "websocket")
		w.WriteHeader(http.StatusSwitchingProtocols)
	})+`"]}`)
	shake := func(origin string) gatewaytest.Answer {
		return f.Raw("GET /ws HTTP/1.1\nHost: gateway.test\nConnection: Upgrade\nUpgrade: websocket\nSec-WebSocket-Version: 13\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\nOrigin: " + origin + "\n\n")
	}
	shake("https://evil.example").WantProblem(t, 403, "origin_not_allowed")
	for _, origin := range []string{"https://app.example.com", "http://gateway.test"} {
		if got := shake(origin); got.StatusCode != 101 {
			t.Errorf("%s: %d %s", origin, got.StatusCode, got.Body)
		}
	}
}

func TestExplainCORS(t *testing.T) {
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/a", `{"path":"/a","methods":["PUT","PATCH","POST"],"cors":{"origins":["https://app.example.com"],"methods":["PUT"]},"credentials":{"apiKey":{}},"backends":["http://127.0.0.1:1"]}`)
	for _, row := range []struct {
		request string
		status  int
		note    string
	}{
		{"PUT /a\n" + page, 401, "pages of https://app.example.com can read the response"},
		{"PATCH /a\n" + page, 401, "pages of https://app.example.com can't use PATCH, because cors.methods does not contain it"},
		{"POST /a\n" + page, 401, "pages of https://app.example.com can read the response"},
		{"PUT /a\nOrigin: null", 401, "pages of null can't read the response, because cors.origins does not contain their origin"},
		{"OPTIONS /a\n" + page + "\nAccess-Control-Request-Method: PUT", 204, "pages of https://app.example.com can read the response"},
		{"OPTIONS /a\n" + page + "\nAccess-Control-Request-Method: DELETE", 204, "pages of https://app.example.com can't use DELETE, because cors.methods does not contain it"},
		{"PUT /a\nUpgrade: websocket\nOrigin: null", 403, "pages of null can't read the response, because cors.origins does not contain their origin"},
		{"OPTIONS /a\nOrigin: null\nAccess-Control-Request-Method: PUT", 403, "pages of null can't read the response, because cors.origins does not contain their origin"},
	} {
		e := f.ExplainRequest(row.request)
		if e.Route != "a" || e.Status != row.status || len(e.Steps) == 0 || e.Steps[0].Name != "cors" || e.Steps[0].Note != row.note {
			t.Errorf("%s\ngot %+v", row.request, e)
		}
	}
}

// A page can read the 503 of a route with an invalid configuration, unless the route's CORS settings are invalid
// too.
func TestCORSOfInvalidRoute(t *testing.T) {
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/a", `{"path":"/a","cluster":"none","cors":{"origins":["https://app.example.com"]}}`)
	f.Put("gateway/routes/b", `{"path":"/b","respond":{},"cors":{"origins":["https://app.example.com","null"]}}`)
	if got := preflight(f, "/a", "POST", "x"); !allows(got, t, "POST", "x") {
		t.Errorf("the preflight got %d %v", got.StatusCode, got.Header)
	}
	got := f.Get("/a", page)
	if got.WantProblem(t, 503, "route_quarantined"); !readable(got, t) {
		t.Errorf("the page can't read %v", got.Header)
	}
	got = f.Get("/b", page)
	if got.WantProblem(t, 503, "route_quarantined"); got.Header.Get("Access-Control-Allow-Origin") != "" {
		t.Errorf("settings that are not valid apply: %v", got.Header)
	}
}
