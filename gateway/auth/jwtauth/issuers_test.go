package jwtauth_test

import (
	"testing"

	"grapevine/gateway/spec"
)

// Access tokens and ID tokens may have any of the provider's issuers.
func TestIssuers(t *testing.T) {
	f := newFixture(t, &spec.Provider{Audience: "client", Issuers: []string{"issuer.test", "https://sts.test/{tenantid}/"}}, nil)
	check := func(want bool, claims, header map[string]any) {
		t.Helper()
		claims["aud"] = "client"
		token := f.issuer.Sign(claims, header)
		_, err := f.Verify(t.Context(), "main", token, "client")
		if got := result(f.ask("Bearer " + token)); (got == "ok") != want || (err == nil) != want {
			t.Errorf("%v %v: %s, as an ID token: %v; want accepted: %t", claims, header, got, err, want)
		}
	}
	check(true, map[string]any{}, nil)
	check(true, map[string]any{"iss": "issuer.test"}, nil)
	check(true, map[string]any{"iss": "https://sts.test/t1/", "tid": "t1"}, nil)
	check(false, map[string]any{"iss": "https://sts.test/t1/", "tid": "t2"}, nil)
	check(false, map[string]any{"iss": "https://sts.test/t1/", "tid": []string{"t1"}}, nil)
	check(false, map[string]any{"iss": "https://sts.test/t1/"}, nil)
	check(false, map[string]any{"iss": "other.test"}, nil)

	d := document(t, f.issuer)
	d.KeyIssuers = map[string]string{"key-1": "https://sts.test/t9/"}
	f.keys.Store(authority, d)
	check(true, map[string]any{"iss": "https://sts.test/t9/", "tid": "t9"}, nil)
	check(false, map[string]any{"iss": "https://sts.test/t1/", "tid": "t1"}, nil)
	check(false, map[string]any{"iss": "https://sts.test/t1/", "tid": "t1"}, map[string]any{"kid": nil})
}
