package jwtauth_test

import (
	"testing"

	"grapevine/gateway/spec"
)

func TestUncheckedBindingEndsWithItsFile(t *testing.T) {
	f := newFixture(t, &spec.Provider{}, nil)
	bound := "Bearer " + f.issuer.Token(map[string]any{"cnf": map[string]any{"jkt": "thumbprint"}})
	allowing := &spec.Auth{Providers: map[spec.Name]*spec.Provider{"main": {Authority: authority, AllowUncheckedBinding: new(true)}}}
	for _, inFile := range []*spec.Auth{allowing, nil, allowing, {}} {
		f.UseFile(inFile)
		f.use(&spec.Provider{})
		if got := result(f.ask(bound)); (got == "ok") != (inFile == allowing) {
			t.Errorf("with the section %+v in a file: %s", inFile, got)
		}
	}
}
