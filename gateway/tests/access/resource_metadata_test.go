package access_test

import (
	"net/http"
	"strings"
	"testing"

	"grapevine/gateway/gatewaytest"
)

const wellKnownResource = "/.well-known/oauth-protected-resource"

func TestResourceMetadata(t *testing.T) {
	f, _ := gatewaytest.StartIssuer(t, "")
	f.Put("gateway/config/auth", `{"providers":{"main":{"authority":"https://issuer.test","audience":"http://api.test/v1"}}}`)
	f.Put("gateway/config/cors", `{"origins":["https://app.test"]}`)
	f.Put("gateway/routes/all", `{"path":"/{**rest}","respond":{"body":"other route"}}`)
	f.Put("gateway/routes/mcp", `{"path":"/mcp","hosts":["gateway.test"],"methods":["POST"],"respond":{},
		"auth":{"resourceMetadata":true,"claims":[{"type":"scope","value":"tools"},{"type":"groups","value":"admins"}]}}`)
	f.Put("gateway/routes/v1", `{"path":"/v1/{**rest}","hosts":["api.test"],"respond":{},"auth":{"resourceMetadata":true,"tokenQuery":"t"}}`)
	f.Put("gateway/routes/inner", `{"path":"/inner","hosts":["api.test"],"respond":{},"ipAllowList":["10.0.0.0/8"],"auth":{"resourceMetadata":true}}`)
	const (
		mcp = `{"resource":"http://gateway.test/mcp","authorization_servers":["https://issuer.test"],"scopes_supported":["tools"],"bearer_methods_supported":["header"]}`
		v1  = `{"resource":"http://api.test/v1","authorization_servers":["https://issuer.test"],"bearer_methods_supported":["header","query"]}`
	)
	for _, tt := range []struct{ host, path, want string }{
		{"gateway.test", "/mcp", mcp},
		{"Gateway.test:80", "?a", mcp},
		{"gateway.test", "/other", "other route"},
		{"gateway.test", "mcp", "other route"},
		{"other.test", "/mcp", "other route"},
		{"api.test", "/v1/sse", v1},
		{"api.test", "", "other route"}, // it has several resources
	} {
		a := f.Get(wellKnownResource+tt.path, "Host: "+tt.host, "Origin: https://any.test")
		if a.Body != tt.want || (a.Header.Get("Access-Control-Allow-Origin") == "*") != strings.HasPrefix(tt.want, "{") {
			t.Errorf("%+v: %s %v", tt, a.Body, a.Header)
		}
	}
	if a := f.Get(wellKnownResource+"/inner", "Host: api.test"); a.StatusCode != 403 {
		t.Errorf("a client that the route refuses got %d", a.StatusCode)
	}
	a := f.Ask("OPTIONS", wellKnownResource+"/mcp", "Origin: https://any.test", "Access-Control-Request-Method: GET")
	if a.StatusCode != 204 || !strings.Contains(a.Header.Get("Access-Control-Allow-Headers"), "MCP-Protocol-Version") {
		t.Errorf("preflight: %d %v", a.StatusCode, a.Header)
	}
	f.Ask("DELETE", wellKnownResource+"/mcp").WantProblem(t, 405, "method_not_allowed")

	f.Put("gateway/config/auth", `{"providers":{"main":{"authority":"https://new.test"}}}`)
	if a := f.Get(wellKnownResource); !strings.Contains(a.Body, "https://new.test") {
		t.Errorf("with another provider: %s", a.Body)
	}
	f.Delete("gateway/config/auth")
	if a := f.Get(wellKnownResource); a.Body != "other route" {
		t.Errorf("without a provider: %s", a.Body)
	}
}

// Each Bearer challenge of a route names its metadata, and scripts can read it.
func TestResourceMetadataInChallenges(t *testing.T) {
	f, issuer := gatewaytest.StartIssuer(t, "")
	f.Put("gateway/config/auth", gatewaytest.Provider(""))
	to := gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header()["Www-Authenticate"] = r.Header["Challenge"]
		w.WriteHeader(401)
	})
	f.Put("gateway/routes/mcp", `{"path":"/mcp","backends":["`+to+`"],"cors":{"origins":["*"]},"transforms":{"request":{"set":{"Host":"inner"}}},
		"auth":{"resourceMetadata":true,"claims":[{"type":"scope","value":"tools"}]}}`)
	const named = `Bearer resource_metadata="http://gateway.test` + wellKnownResource + `/mcp"`
	valid := gatewaytest.Bearer(issuer, map[string]any{"scope": "tools"})
	for want, fields := range map[string][]string{
		named + `, realm="mcp"`: nil,
		named + `, realm="mcp", error="insufficient_scope", error_description="The token lacks the scope tools.", scope="tools"`: {gatewaytest.Bearer(issuer, nil)},
		named:                            {valid},
		named + `, a="b", Basic`:         {valid, `Challenge: bearer a="b", Basic`},
		`Bearer resource_metadata="own"`: {valid, `Challenge: Bearer resource_metadata="own"`},
	} {
		a := f.Get("/mcp?a", fields...)
		if got := strings.Join(a.Header.Values("WWW-Authenticate"), "|"); got != want || !strings.HasSuffix(a.Header.Get("Access-Control-Expose-Headers"), ", WWW-Authenticate") {
			t.Errorf("got %v, want %s", a.Header, want)
		}
	}
}
