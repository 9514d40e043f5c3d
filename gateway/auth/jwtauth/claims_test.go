package jwtauth_test

import (
	"strings"
	"testing"

	"grapevine/gateway/auth/jwtauth"
	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
)

func TestClaims(t *testing.T) {
	f := newFixture(t, &spec.Provider{}, nil)
	x := f.ask("Bearer " + f.issuer.Token(map[string]any{
		"role": "admin", "groups": []any{"dev", "ops", 7, true}, "level": 3, "mfa": true, "guest": false, "scope": "Orders:Read", "empty": nil,
		"realm_access": map[string]any{"roles": []string{"buyer"}}, "https://shop.test/plan": "gold",
	}))
	caller := x.Identity
	for _, tt := range []struct {
		claims    []spec.Claim
		lacks     string
		challenge string
	}{
		{nil, "", ""},
		{[]spec.Claim{{Type: "role", Value: "admin"}, {Type: "level", Value: "3"}, {Type: "mfa", Value: "true"}}, "", ""},
		{[]spec.Claim{{Type: "groups", AllowedValues: []string{"sales", "ops"}}, {Type: "groups", Value: "7"}}, "", ""},
		{[]spec.Claim{{Type: "realm_access.roles", Value: "buyer"}, {Type: "https://shop.test/plan", Value: "gold"}, {Type: "role"}}, "", ""},
		{[]spec.Claim{{Type: "scope", AllowedValues: []string{"orders:write", "orders:read"}}, {Type: "scp", Value: "ORDERS:READ"}}, "", ""},
		{[]spec.Claim{{Type: "role", Value: "admin"}, {Type: "groups", AllowedValues: []string{"sales", "hr"}}}, "the claim groups with the value sales or hr", ""},
		{[]spec.Claim{{Type: "role", Value: "Admin"}}, "the claim role with the value Admin", ""},
		{[]spec.Claim{{Type: "age"}}, "the claim age", ""},
		{[]spec.Claim{{Type: "guest"}}, "the claim guest", ""},
		{[]spec.Claim{{Type: "scope", AllowedValues: []string{"a", "b"}}}, "the scope a or b", `, scope="a b"`},
		{[]spec.Claim{{Type: "role", Value: "a\"\r\nX: é"}}, "the claim role with the value a???X: ??", ""},
	} {
		x := &exchange.Exchange{Identity: caller}
		f.Authorization("shop", &jwtauth.Rule{Provider: "main", Mode: spec.ModeRequired, Claims: tt.claims}).Request(x)
		challenge := string(x.Response.Fields.Get("WWW-Authenticate"))
		want := ""
		if tt.lacks != "" {
			want = `Bearer realm="shop", error="insufficient_scope", error_description="The token lacks ` + tt.lacks + `."` + tt.challenge
		}
		if challenge != want || (x.Response.Status == 403) != (want != "") {
			t.Errorf("%v: %d %s\nwant %s", tt.claims, x.Response.Status, challenge, want)
		}
	}
}

func TestWithoutCaller(t *testing.T) {
	f := newFixture(t, &spec.Provider{}, nil)
	step := f.Authorization("shop", &jwtauth.Rule{Provider: "main", Mode: spec.ModeRequired})
	for name, caller := range map[string]*exchange.Identity{"none": nil, "of another provider": {Provider: "other", Subject: "ann"}} {
		x := &exchange.Exchange{Identity: caller}
		if step.Request(x) || result(x) != "401 token_missing" {
			t.Errorf("%s: %s", name, result(x))
		}
		// Without a token there is no error code (RFC 6750 §3.1).
		if challenge := string(x.Response.Fields.Get("WWW-Authenticate")); challenge != `Bearer realm="shop"` {
			t.Errorf("%s: %s", name, challenge)
		}
	}
	for _, mode := range []string{spec.ModeObserve, spec.ModeOptional} {
		if step := f.Authorization("shop", &jwtauth.Rule{Provider: "main", Mode: mode}); step.Request != nil {
			t.Errorf("%s: there is a step", mode)
		}
	}
	if step := f.Token("shop", nil); step.Request != nil || !strings.HasPrefix(f.step.Name, "token") {
		t.Error("a route without tokens has a step")
	}
}

func TestClaimWithoutValuesAndOddCharacters(t *testing.T) {
	for _, tt := range []struct {
		claim  spec.Claim
		scopes []string
		want   string
	}{
		{spec.Claim{Type: "scope"}, []string{"any"}, ""},
		{spec.Claim{Type: "scope"}, nil, "a scope."},
		{spec.Claim{Type: "~ \\\x7f"}, nil, "the claim ~ ??."},
	} {
		x := &exchange.Exchange{Identity: &exchange.Identity{Provider: "main", Scopes: tt.scopes}}
		passed := jwtauth.Authorize(x, "main", []spec.Claim{tt.claim})
		_, lacks, _ := strings.Cut(string(x.Response.Fields.Get("WWW-Authenticate")), "The token lacks ")
		if passed != (tt.want == "") || strings.TrimSuffix(lacks, `"`) != tt.want {
			t.Errorf("%+v: %t, %s", tt, passed, lacks)
		}
	}
}

func TestFirstValueWithAPlanCounts(t *testing.T) {
	caller := &exchange.Identity{Scopes: []string{"email", "gold"}, Claims: map[string]any{"tier": []any{nil, "none", "Gold", "free"}}}
	for claim, want := range map[string]spec.Name{"scope": "large", "tier": "large", "absent": ""} {
		if got := jwtauth.PlanOf(caller, &spec.Plans{Claim: claim, Policies: map[string]spec.Name{"Gold": "large", "free": "small", "": "empty"}}); got != want {
			t.Errorf("%s: %q, want %q", claim, got, want)
		}
	}
}
