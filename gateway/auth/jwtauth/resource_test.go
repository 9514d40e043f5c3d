package jwtauth_test

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"grapevine/gateway/auth/jwtauth"
	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
)

func asked(method, scheme, host, target string) *exchange.Exchange {
	return &exchange.Exchange{
		Request: exchange.Request{Method: method, Scheme: scheme, Target: []byte(target)}, OriginalHost: []byte(host), OriginalTarget: []byte(target),
	}
}

func headers(x *exchange.Exchange) string {
	var lines []string
	for _, f := range x.Response.Fields {
		lines = append(lines, fmt.Sprintf("%s: %s", f.Name, f.Value))
	}
	return strings.Join(lines, "\n")
}

func TestMetadataOfAResource(t *testing.T) {
	route := &spec.Route{Path: "/api/v1/{id}/more", Auth: &spec.RouteAuth{TokenQuery: "t"}}
	claims := []spec.Claim{{Type: "scope", Value: "a"}, {Type: "role", Value: "r"}, {Type: "scp", AllowedValues: []string{"a", "b"}}}
	for audience, want := range map[string]string{
		"https://shop.test/api/v1/":  "https://shop.test/api/v1/",
		"https://shop.test/api":      "https://shop.test/api/v1/7",
		"https://shop.test/api/v1/8": "https://shop.test/api/v1/7",
	} {
		x := asked("GET", "https", "SHOP.test:443", "/")
		jwtauth.NewResource(route, claims, &spec.Provider{Authority: authority, Audience: audience}).Describe(x, []byte("/api/v1/7"))
		body, _ := io.ReadAll(x.Response.Body)
		want = `{"resource":"` + want + `","authorization_servers":["https://issuer.test"],"scopes_supported":["a","b"],"bearer_methods_supported":["header","query"]}`
		if string(body) != want {
			t.Errorf("audience %s:\ngot  %s\nwant %s", audience, body, want)
		}
	}
	for method, want := range map[string]string{
		"HEAD":    "200 false Content-Type: application/json",
		"OPTIONS": "204 false Access-Control-Allow-Methods: GET, HEAD\nAccess-Control-Allow-Headers: *, Authorization, MCP-Protocol-Version",
		"POST":    "405 true Content-Type: application/problem+json\nAllow: GET, HEAD, OPTIONS",
	} {
		x := asked(method, "http", "shop.test", "/")
		jwtauth.NewResource(route, nil, &spec.Provider{}).Describe(x, nil)
		if got := fmt.Sprint(x.Response.Status, " ", x.Response.Body != nil, " ", headers(x)); got != want+"\nAccess-Control-Allow-Origin: *" {
			t.Errorf("%s: %s", method, got)
		}
	}
}

func TestChallengesNameTheMetadata(t *testing.T) {
	const (
		challenge = "WWW-Authenticate: "
		named     = challenge + `Bearer resource_metadata="http://shop.test/.well-known/oauth-protected-resource`
		expose    = "Access-Control-Expose-Headers: X"
	)
	for _, tt := range []struct {
		status             int
		target, sent, want string
	}{
		{401, "/?a=1", "", named + `"`},
		{401, "/a b!\"\\~\x7f", "", named + `/a%20b!%22%5C~%7F"`},
		{401, "/", challenge + "Basic", challenge + "Basic\n" + named + `"`},
		{401, "/", challenge + `bearer resource_metadata="own"`, challenge + `bearer resource_metadata="own"`},
		{403, "/", challenge + `Bearer error="x"` + "\n" + expose, named + `", error="x"` + "\n" + expose + ", WWW-Authenticate"},
		{401, "/", expose, expose + ", WWW-Authenticate\n" + named + `"`},
		{403, "/", expose + "\nX: Bearer", expose + "\nX: Bearer"},
	} {
		x := asked("GET", "http", "shop.test:80", tt.target)
		x.Response.Status = tt.status
		for line := range strings.Lines(tt.sent) {
			name, value, _ := strings.Cut(strings.TrimSpace(line), ": ")
			x.Response.Fields.Add(name, []byte(value))
		}
		jwtauth.NameResource(x)
		if got := headers(x); got != tt.want {
			t.Errorf("%d %q:\ngot  %s\nwant %s", tt.status, tt.sent, got, tt.want)
		}
	}
}

func TestTokenIsTakenFromTheQuery(t *testing.T) {
	for target, want := range map[string]string{
		"/a":               `/a "" false`,
		"/a?x=1&tt=2":      `/a?x=1&tt=2 "" false`,
		"/a?x=1&t=k&y=%zz": `/a?x=1&y=%zz "k" false`,
		"/a?%74=a%2Eb":     `/a "a.b" false`,
		"/a?t=a+b":         `/a "a+b" false`,
		"/a?t=%zz":         `/a "%zz" false`,
		"/a?t&x":           `/a?x "" false`,
		"/a?t=1&t=2":       `/a "2" true`,
		"/a?;t=1":          `/a "1" true`,
	} {
		for _, prefix := range []string{"", "/tenant"} {
			x := asked("GET", "http", "shop.test", target)
			x.OriginalTarget = []byte(prefix + target)
			jwtauth.TakeFromQuery(x, "t")
			if got := fmt.Sprintf("%s %q %t", x.Request.Target, x.QueryToken, x.QueryAmbiguous); got != want || string(x.OriginalTarget) != prefix+string(x.Request.Target) {
				t.Errorf("%s: %s, logged as %s", target, got, x.OriginalTarget)
			}
		}
	}
}

func TestResponseToATokenInTheQueryIsPrivate(t *testing.T) {
	for _, tt := range []struct {
		target     string
		status     int
		sent, want string
	}{{"/?t=k", 200, "", "private"}, {"/?t=k", 101, "", ""}, {"/?t=k", 200, "public", "public"}, {"/", 200, "", ""}} {
		x, step := asked("GET", "http", "shop.test", tt.target), jwtauth.FromQuery("t")
		passed := step.Request(x)
		x.Response.Status = tt.status
		if tt.sent != "" {
			x.Response.Fields.Add("Cache-Control", []byte(tt.sent))
		}
		step.Response(x)
		if got := string(x.Response.Fields.Joined("Cache-Control")); !passed || got != tt.want {
			t.Errorf("%+v: %q", tt, got)
		}
	}
}
