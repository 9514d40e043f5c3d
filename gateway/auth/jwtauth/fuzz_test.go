package jwtauth_test

import (
	"strings"
	"testing"

	"grapevine/gateway/spec"
)

// Whatever the header contains, only the token itself is accepted.
func FuzzAuthorization(f *testing.F) {
	checker := newFixture(f, &spec.Provider{}, nil)
	valid := checker.issuer.Token(map[string]any{"scope": "a b", "exp": 99999999999})
	f.Add("Bearer " + valid)
	f.Add("bearer " + strings.Replace(valid, ".", "..", 1))
	f.Add("Bearer eyJhbGciOiJub25lIn0.eyJpc3MiOiJodHRwczovL2lzc3Vlci50ZXN0In0.")
	f.Add("Bearer")
	f.Fuzz(func(t *testing.T, value string) {
		x := checker.ask(value)
		scheme, token, _ := strings.Cut(value, " ")
		if want := strings.EqualFold(scheme, "Bearer") && strings.TrimSpace(token) == valid; (x.Identity != nil) != want {
			t.Errorf("%q: %s", value, result(x))
		}
	})
}
