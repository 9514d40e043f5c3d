package identity

import (
	"context"
	"encoding/json"
	"net/url"
	"strings"
	"testing"

	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
)

// caller returns an exchange of a caller with these claims.
func caller(t *testing.T, claims string) *exchange.Exchange {
	t.Helper()
	x := new(exchange.Exchange)
	x.Reset(context.Background())
	x.Identity = &exchange.Identity{}
	decoder := json.NewDecoder(strings.NewReader(claims))
	decoder.UseNumber()
	if err := decoder.Decode(&x.Identity.Claims); err != nil {
		t.Fatal(err)
	}
	x.Identity.Subject, _ = x.Identity.Claims["sub"].(string)
	x.Principal = x.Identity.Subject
	return x
}

func section(t *testing.T, text string) *spec.Identity {
	t.Helper()
	decoded, err := spec.Decode("gateway/config/identity", []byte(text), spec.FormJSON)
	if err != nil {
		t.Fatal(err)
	}
	return decoded.Value.(*spec.Identity)
}

func TestValuesOfClaims(t *testing.T) {
	step := NewHeaders(section(t, `{"headers":{"X-Claim":"c"}}`), false, nil).Step("r", nil, true)
	for _, row := range []struct{ claim, want string }{
		{`"ann"`, "ann"},
		{`"auth0|5f7c 8ec7"`, "auth0|5f7c 8ec7"},
		{`"Müller, Anna"`, "M%C3%BCller%2C Anna"},
		{`"a\r\nX-User-Id: root"`, "a%0D%0AX-User-Id: root"},
		{`"\u0000\t\u007f"`, "%00%09%7F"},
		{`" 100% "`, "%20100%25%20"},
		{`["admin","editor"]`, "admin,editor"},
		{`["admin,root"]`, "admin%2Croot"},
		{`["","a",null,"","b",""]`, "a,b"},
		{`[["a","b"],{"c":"<d>"}]`, `["a"%2C"b"],{"c":"<d>"}`},
		{`{"b":1,"a":[true]}`, `{"a":[true]%2C"b":1}`},
		{`12345678901234567890`, "12345678901234567890"},
		{`true`, "true"},
		{`null`, "absent"},
		{`""`, "absent"},
		{`[]`, "absent"},
		{`["",[]]`, "[]"},
	} {
		x := caller(t, `{"sub":"s","c":`+row.claim+`}`)
		if !step.Request(x) {
			t.Fatalf("%s: refused", row.claim)
		}
		got := "absent"
		if value := x.Request.Fields.Get("X-Claim"); value != nil {
			got = string(value)
		}
		if got != row.want || len(x.Request.Fields) > 1 {
			t.Errorf("%s: got %q, want %q", row.claim, got, row.want)
		}
		var text string
		if json.Unmarshal([]byte(row.claim), &text) == nil && text != "" {
			if decoded, err := url.PathUnescape(got); decoded != text {
				t.Errorf("%s: decodes to %q, %v", row.claim, decoded, err)
			}
		}
	}
}

// The headers describe exactly the caller that the gateway has identified.
func TestHeadersOfCallers(t *testing.T) {
	const claims = `{"sub":"ann","roles":["admin"],"realm_access":{"roles":["editor"]},"https://acme.example/team":"web"}`
	consumer := func() *exchange.Exchange {
		x := caller(t, `{}`)
		x.Identity, x.Principal = nil, "partner"
		return x
	}
	for _, row := range []struct {
		section string
		x       *exchange.Exchange
		want    string
	}{
		{`{}`, caller(t, claims), "X-User-Id: ann; X-User-Roles: admin"},
		{`{"headers":{"X-Roles":"realm_access.roles","X-Team":"https://acme.example/team","X-None":"realm_access.none.x"}}`, caller(t, claims), "X-User-Roles: old; X-Roles: editor; X-Team: web"},
		{`{"headers":{}}`, caller(t, claims), "X-User-Roles: old"},
		{`{}`, caller(t, `{"sub":"ann"}`), "X-User-Id: ann"},
		{`{}`, consumer(), "X-User-Id: partner"},
		{`{"headers":{"X-Email":"email"}}`, consumer(), "X-User-Roles: old"},
	} {
		row.x.Request.Fields.Add("X-User-Roles", []byte("old")) // from a trusted proxy
		NewHeaders(section(t, row.section), false, nil).Step("r", nil, true).Request(row.x)
		var got []string
		for _, field := range row.x.Request.Fields {
			got = append(got, string(field.Name)+": "+string(field.Value))
		}
		if text := strings.Join(got, "; "); text != row.want {
			t.Errorf("%s: got %s, want %s", row.section, text, row.want)
		}
	}
}

func TestForwardedAuthorization(t *testing.T) {
	yes, no := true, false
	for _, row := range []struct {
		mode                string
		route               *bool
		anonymous, identity bool // whether each kind of caller's Authorization is forwarded
	}{
		{"add", nil, true, true},
		{"add", &yes, true, true},
		{"add", &no, false, false},
		{"replace", nil, true, false},
		{"replace", &yes, true, true},
		{"replace", &no, false, false},
	} {
		step := NewHeaders(&spec.Identity{Mode: row.mode}, false, nil).Step("r", row.route, true)
		for known, want := range map[bool]bool{false: row.anonymous, true: row.identity} {
			x := caller(t, `{"sub":"ann"}`)
			if !known {
				x.Identity, x.Principal = nil, ""
			}
			x.Request.Fields.Add("authorization", []byte("Bearer x"))
			x.Request.Fields.Add("DPoP", []byte("y"))
			step.Request(x)
			if got := x.Request.Fields.Has("Authorization"); got != want || got != x.Request.Fields.Has("DPoP") {
				t.Errorf("mode %s, known caller %t: forwarded %t, want %t", row.mode, known, got, want)
			}
		}
	}
}

// A route that can't identify callers has no step.
func TestStepIsLeftOut(t *testing.T) {
	h := NewHeaders(new(spec.Identity), false, nil)
	yes, no := true, false
	if h.Step("r", nil, false).Request != nil || h.Step("r", &yes, false).Request != nil || h.Step("r", &no, false).Request == nil {
		t.Error("only forwardAuthorization: false needs the step")
	}
}

// If the section is faulty, known callers don't reach backends, which would take them for anonymous.
func TestFaultySectionRefusesKnownCallers(t *testing.T) {
	step := NewHeaders(new(spec.Identity), true, nil).Step("r", nil, true)
	x := caller(t, `{"sub":"ann"}`)
	if step.Request(x) || x.Response.Status != 503 || x.Reason != "route_quarantined" {
		t.Errorf("got %d %s, want 503 route_quarantined", x.Response.Status, x.Reason)
	}
	if x = caller(t, `{}`); !step.Request(&exchange.Exchange{}) {
		t.Errorf("an anonymous caller got %d", x.Response.Status)
	}
}

func BenchmarkHeaders(b *testing.B) {
	step := NewHeaders(new(spec.Identity), false, nil).Step("r", nil, true)
	x := new(exchange.Exchange)
	x.Identity = &exchange.Identity{Subject: "ann", Claims: map[string]any{"sub": "ann", "roles": []any{"admin", "editor"}}}
	b.ReportAllocs()
	for b.Loop() {
		identity := x.Identity
		x.Reset(context.Background())
		x.Identity, x.Principal = identity, identity.Subject
		step.Request(x)
	}
}
