package jwtauth_test

import (
	"context"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"
	"testing"

	"grapevine/gateway/auth/jwtauth"
	"grapevine/gateway/auth/jwtauth/jwttest"
	"grapevine/gateway/auth/keyset"
	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
)

// explain sends a token through the step in a dry run, and returns the refusal's code and the note.
func (f *fixture) explain(scheme, token string) string {
	x := &exchange.Exchange{Request: exchange.Request{Scheme: scheme}, DryRun: &exchange.DryRun{Steps: make([]exchange.StepReport, 1)}}
	x.Request.Fields.Add("Authorization", []byte("Bearer "+token))
	if !f.step.Request(x) {
		return "the dry run has ended"
	}
	return x.DryRun.Code + x.DryRun.Steps[0].Note
}

func TestReasonsOfRefusals(t *testing.T) {
	f := newFixture(t, &spec.Provider{}, nil)
	const invalid = "A claim of the token is missing or invalid."
	for i, tt := range []struct{ token, want string }{
		{strings.Repeat("x", 16<<10), "The token is not a JSON Web Token."},
		{strings.Repeat("x", 16<<10+1), "The token is too long."},
		{f.issuer.Sign(nil, map[string]any{"typ": "application/AT+JWT"}), ""},
		{f.issuer.Sign(nil, map[string]any{"typ": nil}), ""},
		{f.issuer.Sign(nil, map[string]any{"kid": nil, "alg": "HS256"}), "The signature of the token is not valid."},
		{f.issuer.Sign(nil, map[string]any{"typ": "dpop+jwt"}), "The token is not an access token."},
		{f.issuer.Token(map[string]any{"exp": 253402300799, "nbf": 1}), ""},
		{f.issuer.Token(map[string]any{"exp": 253402300800}), invalid},
		{f.issuer.Token(map[string]any{"nbf": -253402300800}), invalid},
		{f.issuer.Token(map[string]any{"iss": nil}), invalid},
		{f.issuer.Token(map[string]any{"iss": "other", "nbf": 253402300799}), "The token is not valid yet."},
		{jwttest.New(authority).Token(nil), "The signature of the token is not valid."},
		{jwttest.New(authority).Sign(nil, map[string]any{"kid": nil}), "The token was signed with an unknown key."},
		{jwttest.New(authority).Sign(map[string]any{"iss": "other"}, map[string]any{"kid": "new"}), "The signature of the token can't be checked."},
	} {
		if x := f.ask("Bearer " + tt.token); x.Detail != tt.want {
			t.Errorf("row %d: %q, want %q", i, x.Detail, tt.want)
		}
	}
	for _, header := range []string{"B", "Digest " + f.issuer.Token(nil)} {
		if x := f.ask(header); x.Response.Status != 0 || x.Identity != nil {
			t.Errorf("%.7s: %s", header, result(x))
		}
	}
}

func TestKeyWithoutAnIssuerSignsForAll(t *testing.T) {
	f := newFixture(t, &spec.Provider{}, nil)
	for _, bound := range []map[string]string{nil, {"another key": "another issuer"}} {
		d := document(t, f.issuer)
		d.KeyIssuers = bound
		f.keys.Store(authority, d)
		named := result(f.ask("Bearer " + f.issuer.Token(nil)))
		unnamed := result(f.ask("Bearer " + f.issuer.Sign(nil, map[string]any{"kid": nil})))
		if named != "ok" || (unnamed == "ok") != (bound == nil) {
			t.Errorf("%v: %s with the key's id, %s without", bound, named, unnamed)
		}
	}
}

func TestKeysOfOtherSettingsAreNotUsed(t *testing.T) {
	for name, change := range map[string]func(*keyset.Document){
		"authority":   func(d *keyset.Document) { d.Authority += "/other" },
		"metadataUrl": func(d *keyset.Document) { d.MetadataURL = authority + "/other" },
		"no issuer":   func(d *keyset.Document) { d.Issuer = "" },
	} {
		var fetched *keyset.Document
		f := newFixture(t, &spec.Provider{Issuers: []string{authority}}, func(context.Context, string) (*keyset.Document, error) { return fetched, nil })
		f.issuer.Rotate()
		fetched = document(t, f.issuer)
		change(fetched)
		if name != "authority" {
			f.keys.Store(authority, fetched)
		}
		if got := result(f.ask("Bearer " + f.issuer.Token(nil))); got != "401 token_invalid" {
			t.Errorf("%s: %s", name, got)
		}
	}
}

func TestFetchedKeysOutliveAChangeOfOtherSettings(t *testing.T) {
	var fetched *keyset.Document
	f := newFixture(t, &spec.Provider{}, func(context.Context, string) (*keyset.Document, error) { return fetched, nil })
	f.issuer.Rotate()
	fetched = document(t, f.issuer)
	token := "Bearer " + f.issuer.Token(nil)
	f.ask(token)
	fetched = nil
	f.use(&spec.Provider{})
	if got := result(f.ask(token)); got != "ok" {
		t.Errorf("with older keys in the store: %s", got)
	}
	f.keys.Delete(authority)
	f.use(&spec.Provider{})
	if got := result(f.ask(token)); got != "ok" {
		t.Errorf("without keys in the store: %s", got)
	}
	f.use(&spec.Provider{MetadataURL: authority + "/other"})
	if got := result(f.ask(token)); got != "401 token_invalid" {
		t.Errorf("with another metadataUrl: %s", got)
	}
}

func TestDryRunFetchesAndCountsNothing(t *testing.T) {
	f := newFixture(t, &spec.Provider{}, func(context.Context, string) (*keyset.Document, error) {
		t.Error("the keys were fetched")
		return nil, nil
	})
	if got := f.explain("http", f.issuer.Token(nil)); got != "ann of provider main" {
		t.Errorf("a known key: %s", got)
	}
	f.issuer.Rotate()
	if got := f.explain("http", f.issuer.Token(nil)); got != "token_invalid" {
		t.Errorf("an unknown key: %s", got)
	}
	f.keys.Delete(authority)
	f.use(&spec.Provider{MetadataURL: authority + "/other"})
	if got := f.explain("http", f.issuer.Token(nil)); got != "token_keys_unavailable" {
		t.Errorf("no keys: %s", got)
	}
	for c := range f.Counts() {
		if c.Requests != 0 {
			t.Errorf("counted %+v", c)
		}
	}
}

func TestBindingToACertificate(t *testing.T) {
	f := newFixture(t, &spec.Provider{}, nil)
	sum := sha256.Sum256([]byte("own"))
	cnf := map[string]any{"x5t#S256": base64.RawURLEncoding.EncodeToString(sum[:])}
	token := f.issuer.Token(map[string]any{"cnf": cnf})
	ask := func(token, certificate string) string {
		x := &exchange.Exchange{Request: exchange.Request{Scheme: "https", Certificate: &x509.Certificate{Raw: []byte(certificate)}}}
		x.Request.Fields.Add("Authorization", []byte("Bearer "+token))
		f.step.Request(x)
		return result(x)
	}
	cnf["jkt"] = "key"
	got := []string{ask(token, "own"), ask(token, "other"), ask(f.issuer.Token(map[string]any{"cnf": cnf}), "own"), f.explain("http", token), f.explain("https", token)}
	want := []string{
		"ok", "401 token_invalid", "401 token_invalid", "token_invalid",
		"accepted if the client has the certificate to which the token is bound; ann of provider main",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}
	f.Use(nil, nil, nil)
	if x := f.ask("DPoP " + token); x.Response.Status != 0 {
		t.Errorf("the scheme DPoP without a provider: %s", result(x))
	}
}

func TestMessageOfAProvider(t *testing.T) {
	f := newFixture(t, &spec.Provider{}, nil)
	claims := map[string]any{"aud": "client", "exp": nil}
	for i, tt := range []struct{ token, want string }{
		{f.issuer.Sign(claims, map[string]any{"typ": "logout+jwt"}), "ann <nil>"},
		{f.issuer.Sign(claims, map[string]any{"crit": "x"}), "<nil> the token uses an extension that is not supported"},
		{f.issuer.Sign(claims, map[string]any{"kid": "new"}), "<nil> the token was signed with an unknown key"},
		{f.issuer.Token(map[string]any{"aud": "other"}), "<nil> the token is for another audience"},
		{f.issuer.Token(map[string]any{"aud": "client", "iss": "other"}), "<nil> the token is from another issuer"},
		{strings.Repeat("x", 256<<10), "<nil> the token is not a JSON Web Token"},
		{strings.Repeat("x", 256<<10+1), "<nil> the token is too long"},
	} {
		claims, err := f.VerifyMessage(t.Context(), "main", tt.token, "client")
		if got := fmt.Sprintf("%v %v", claims["sub"], err); got != tt.want {
			t.Errorf("row %d: %s, want %s", i, got, tt.want)
		}
	}
}

func TestImpliedScopes(t *testing.T) {
	implied := map[string][]string{"A": {"B"}, "b": {"a", "c"}, "x": {"y"}}
	scopes := []string{"z", "a"}
	if got := jwtauth.WithImplied(scopes, implied); !slices.Equal(got, []string{"a", "b", "c", "z"}) || scopes[0] != "z" {
		t.Errorf("%q from %q", got, scopes)
	}
	scopes = []string{"z", "x1"}
	jwtauth.WithImplied(scopes, implied)
	if scopes[0] != "z" {
		t.Error("the argument was changed")
	}
}
