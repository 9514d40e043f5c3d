package cors_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
	"grapevine/gateway/steps/cors"
)

// policyOf returns the policy for the given settings. They are the value of a route's field cors, in JSON.
func policyOf(t testing.TB, settings string) *cors.Policy {
	t.Helper()
	decoded, err := spec.Decode("gateway/config/cors", []byte(settings), spec.FormJSON)
	if err != nil {
		t.Fatal(err)
	}
	return cors.New(decoded.Value.(*spec.CORS))
}

// answer runs the steps of a policy for a request. The backend responds with status 200 and the fields in backend.
// answer returns the status and the header fields that the client gets, except Content-Type.
func answer(p *cors.Policy, request, backend string) string {
	x := new(exchange.Exchange)
	head := strings.Split(request, "\n")
	x.Request.Method, x.Request.Authority = head[0], []byte("api.example.com")
	x.Request.Fields = fieldsOf(head[1:])
	if x.Request.Fields.Has("Upgrade") {
		x.Request.Upgrade = "websocket"
	}
	exchange.NewSteps(p.Request(), exchange.Step{Request: func(x *exchange.Exchange) bool {
		x.Request.Fields.Del("Origin") // a route can remove this header from requests to its backend
		x.Response.Status, x.Response.Fields = 200, fieldsOf(strings.Split(backend, "\n"))
		return false
	}}, p.Response()).Serve(x)
	lines := []string{fmt.Sprint(x.Response.Status)}
	for _, field := range x.Response.Fields {
		if !exchange.EqualName(field.Name, "Content-Type") {
			lines = append(lines, fmt.Sprintf("%s: %s", field.Name, field.Value))
		}
	}
	return strings.Join(lines, "\n")
}

func fieldsOf(lines []string) (fields exchange.Fields) {
	for _, line := range lines {
		if name, value, found := strings.Cut(line, ": "); found {
			fields.Add(name, []byte(value))
		}
	}
	return fields
}

const exposed = "Access-Control-Expose-Headers: X-Correlation-ID, Retry-After, RateLimit, RateLimit-Policy"

// The expected fields follow from the CORS protocol in the Fetch standard (§3.3).
func TestPolicy(t *testing.T) {
	const (
		listed = `{"origins":["https://app.example.com"]}`
		all    = `{"origins":["*"]}`
		echo   = `{"origins":["*"],"echoOrigin":true,"credentials":true}`
		strict = `{"origins":["https://app.example.com"],"credentials":true,"methods":["PUT"],"headers":["X-A","X-B"],"exposeHeaders":["X-C"],"maxAge":"1h"}`
		open   = `{"origins":["https://app.example.com"],"credentials":true,"methods":["*"],"headers":["*"]}`
	)
	for _, row := range []struct{ name, settings, request, backend, want string }{
		{"no origin", listed, "GET", "", "200\nVary: Origin"},
		{"listed origin", listed, "GET\nOrigin: https://app.example.com", "", "200\nVary: Origin\nAccess-Control-Allow-Origin: https://app.example.com\n" + exposed},
		{"other origin", listed, "GET\nOrigin: https://other.example", "", "200\nVary: Origin"},
		{"null", listed, "GET\nOrigin: null", "", "200\nVary: Origin"},
		{"all origins", all, "GET\nOrigin: https://a.example", "", "200\nAccess-Control-Allow-Origin: *\n" + exposed},
		{"all origins, none sent", all, "GET", "", "200\nAccess-Control-Allow-Origin: *\n" + exposed},
		{"echo", echo, "GET\nOrigin: https://a.example", "", "200\nVary: Origin\nAccess-Control-Allow-Origin: https://a.example\nAccess-Control-Allow-Credentials: true\n" + exposed},
		{"echo, none sent", echo, "GET", "", "200\nVary: Origin"},
		{"all origins, null", all, "GET\nOrigin: null", "", "200\nAccess-Control-Allow-Origin: *\n" + exposed},
		{
			"credentials", strict, "GET\nOrigin: https://app.example.com", "",
			"200\nVary: Origin\nAccess-Control-Allow-Origin: https://app.example.com\nAccess-Control-Allow-Credentials: true\n" + strings.Replace(exposed, "X-", "X-C, X-", 1),
		},

		{
			"fields of the backend", listed, "GET\nOrigin: https://app.example.com",
			"access-control-allow-origin: *\nX-A: 1\nAccess-Control-Allow-Credentials: true\nVary: Accept, origin",
			"200\nX-A: 1\nVary: Accept, origin\nAccess-Control-Allow-Origin: https://app.example.com\n" + exposed,
		},
		{"fields of the backend for another origin", listed, "GET\nOrigin: https://other.example", "Access-Control-Allow-Origin: *\nVary: Accept", "200\nVary: Accept\nVary: Origin"},

		{
			"preflight", listed, "OPTIONS\nOrigin: https://app.example.com\nAccess-Control-Request-Method: POST\nAccess-Control-Request-Headers: content-type,x-a", "",
			"204\nVary: Origin\nAccess-Control-Allow-Origin: https://app.example.com\nVary: Access-Control-Request-Headers\n" +
				"Access-Control-Allow-Methods: GET, HEAD, POST\nAccess-Control-Allow-Headers: content-type,x-a\nAccess-Control-Max-Age: 600",
		},
		{
			"preflight with settings", strict, "OPTIONS\nOrigin: https://app.example.com\nAccess-Control-Request-Method: DELETE\nAccess-Control-Request-Headers: x-z", "",
			"204\nVary: Origin\nAccess-Control-Allow-Origin: https://app.example.com\nAccess-Control-Allow-Credentials: true\n" +
				"Access-Control-Allow-Methods: PUT\nAccess-Control-Allow-Headers: X-A, X-B\nAccess-Control-Expose-Headers: X-C\nAccess-Control-Max-Age: 3600",
		},
		{
			"preflight for any method", open, "OPTIONS\nOrigin: https://app.example.com\nAccess-Control-Request-Method: PATCH", "",
			"204\nVary: Origin\nAccess-Control-Allow-Origin: https://app.example.com\nAccess-Control-Allow-Credentials: true\nVary: Access-Control-Request-Method\n" +
				"Vary: Access-Control-Request-Headers\nAccess-Control-Allow-Methods: PATCH\nAccess-Control-Max-Age: 600",
		},
		{
			"preflight for all origins", all, "OPTIONS\nOrigin: null\nAccess-Control-Request-Method: POST", "",
			"204\nAccess-Control-Allow-Origin: *\nVary: Access-Control-Request-Headers\nAccess-Control-Allow-Methods: GET, HEAD, POST\nAccess-Control-Max-Age: 600",
		},
		{"preflight of another origin", listed, "OPTIONS\nOrigin: https://other.example\nAccess-Control-Request-Method: POST", "", "403\nVary: Origin"},
		{"OPTIONS without a method", listed, "OPTIONS\nOrigin: https://other.example", "Allow: GET", "200\nAllow: GET\nVary: Origin"},
		{"OPTIONS without an origin", listed, "OPTIONS\nAccess-Control-Request-Method: POST", "Allow: GET", "200\nAllow: GET\nVary: Origin"},

		{"WebSocket of a listed origin", listed, "GET\nUpgrade: websocket\nOrigin: https://app.example.com", "", "200\nVary: Origin\nAccess-Control-Allow-Origin: https://app.example.com\n" + exposed},
		{"WebSocket of the same host", listed, "GET\nUpgrade: websocket\nOrigin: https://api.example.com", "", "200\nVary: Origin"},
		{"WebSocket of the same host before a proxy", listed, "GET\nUpgrade: websocket\nOrigin: https://www.example.com\nX-Forwarded-Host: www.example.com", "", "200\nVary: Origin"},
		{"WebSocket of another origin", listed, "GET\nUpgrade: websocket\nOrigin: https://other.example", "", "403\nVary: Origin"},
		{"WebSocket of a sandboxed frame", listed, "GET\nUpgrade: websocket\nOrigin: null", "", "403\nVary: Origin"},
		{"WebSocket of a program", listed, "GET\nUpgrade: websocket", "", "200\nVary: Origin"},
		{"WebSocket for all origins", all, "GET\nUpgrade: websocket\nOrigin: null", "", "200\nAccess-Control-Allow-Origin: *\n" + exposed},

		{"disabled", `{"enabled":false,"origins":["*"]}`, "GET\nOrigin: https://a.example", "Access-Control-Allow-Origin: x", "200\nAccess-Control-Allow-Origin: x"},
	} {
		if got := answer(policyOf(t, row.settings), row.request, row.backend); got != row.want {
			t.Errorf("%s: got\n%s\nwant\n%s", row.name, got, row.want)
		}
	}
}

func TestOrigins(t *testing.T) {
	p := policyOf(t, `{"origins":["https://a.example","HTTPS://B.example:443","https://*.c.example","https://*.d.example:8443","http://localhost:*","http://*.local:*","http://[::1]:*","capacitor://localhost"]}`)
	allowed := strings.Fields(`https://a.example https://b.example https://x.c.example https://x.y.c.example https://x.d.example:8443
		http://localhost http://localhost:5173 http://a.local:1 http://[::1]:3000 http://[::1] capacitor://localhost`)
	for _, origin := range append(slices.Clone(allowed), strings.Fields(`http://a.example https://a.example:444 https://a.example.evil.example https://xa.example
		https://c.example https://xc.example http://x.c.example https://x.c.example:1 https://.c.example https://evil.example/.c.example https://evil.example:1.c.example
		https://x.d.example https://localhost:1 http://localhost.evil.example:1 http://localhost:1.evil.example http://[::2]:1 null file:// *`)...) {
		got := strings.Contains(answer(p, "GET\nOrigin: "+origin, ""), "Access-Control-Allow-Origin: "+origin+"\n")
		if want := slices.Contains(allowed, origin); got != want {
			t.Errorf("%s: allowed %t, want %t", origin, got, want)
		}
	}
}
