package jwtauth_test

import (
	"context"
	"crypto"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"grapevine/gateway/auth/jwtauth"
	"grapevine/gateway/auth/jwtauth/jwttest"
	"grapevine/gateway/auth/keyset"
	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
)

const authority = "https://issuer.test"

// keys is the Document of each authority.
type keys struct{ sync.Map }

func (k *keys) Get(_, authority string) *keyset.Document {
	d, _ := k.Load(authority)
	document, _ := d.(*keyset.Document)
	return document
}

func document(t testing.TB, i *jwttest.Issuer) *keyset.Document {
	t.Helper()
	d := new(keyset.Document)
	if err := json.Unmarshal([]byte(i.Document()), d); err != nil {
		t.Fatal(err)
	}
	return d
}

// fixture is a Checker with one provider, main.
type fixture struct {
	*jwtauth.Checker
	issuer *jwttest.Issuer
	keys   *keys
	step   exchange.Step
}

func newFixture(t testing.TB, settings *spec.Provider, refresh keyset.Refresh) *fixture {
	t.Helper()
	f := &fixture{issuer: jwttest.New(authority), keys: new(keys)}
	f.publish(t)
	f.Checker = jwtauth.NewChecker(f.keys, refresh, slog.New(slog.DiscardHandler))
	f.use(settings)
	f.step = f.Token("shop", &jwtauth.Rule{Provider: "main", Mode: spec.ModeRequired})
	return f
}

func (f *fixture) publish(t testing.TB) { f.keys.Store(authority, document(t, f.issuer)) }

func (f *fixture) use(settings *spec.Provider) {
	settings.Authority = authority
	f.Use(&spec.Auth{Providers: map[spec.Name]*spec.Provider{"main": settings}}, nil, func(spec.TLSRef) []byte { return []byte("\ufeffs:cret \r\n\r\n") })
}

// ask sends a request with these Authorization headers through the step.
func (f *fixture) ask(authorization ...string) *exchange.Exchange {
	x := new(exchange.Exchange)
	for _, value := range authorization {
		x.Request.Fields.Add("Authorization", []byte(value))
	}
	f.step.Request(x)
	return x
}

// result is the code of the response, or "ok" for an authenticated caller.
func result(x *exchange.Exchange) string {
	if x.Response.Status == 0 && x.Identity != nil {
		return "ok"
	}
	return fmt.Sprintf("%d %s", x.Response.Status, x.Reason)
}

func TestCaller(t *testing.T) {
	f := newFixture(t, &spec.Provider{Audience: "shop", ImpliedScopes: map[string][]string{"Orders": {"orders:read", "orders:write"}, "orders:write": {"orders:cancel"}}}, nil)
	token := f.issuer.Token(map[string]any{
		"aud": []string{"other", "shop"}, "scope": "Orders email  profile", "scp": []string{"EMAIL", "z"}, "age": 12345678901234567,
		"realm_access": map[string]any{"roles": []string{"admin"}},
	})
	for _, authorization := range []string{"Bearer " + token, "bearer  " + token} { // the second time, the token is known
		x := f.ask(authorization)
		if result(x) != "ok" || x.Principal != "ann" || x.Identity.Provider != "main" || x.Identity.Subject != "ann" {
			t.Fatalf("%s: %+v", result(x), x.Identity)
		}
		if got := strings.Join(x.Identity.Scopes, " "); got != "email orders orders:cancel orders:read orders:write profile z" {
			t.Errorf("scopes: %s", got)
		}
		if got := x.Identity.Claims["age"]; got != json.Number("12345678901234567") {
			t.Errorf("a large number: %v", got)
		}
	}
	for name, authorization := range map[string][]string{"none": nil, "basic": {"Basic YTpi"}, "other scheme": {"BearerX " + token}} {
		if x := f.ask(authorization...); x.Response.Status != 0 || x.Identity != nil {
			t.Errorf("%s: %s", name, result(x))
		}
	}
}

// rsaKey is shared by all tests, because it takes long to generate.
var rsaKey = sync.OnceValue(func() *rsa.PrivateKey {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		panic(err)
	}
	return key
})

func TestAttacks(t *testing.T) {
	f := newFixture(t, &spec.Provider{Audience: "shop"}, nil)
	other := jwttest.New(authority) // has a key with the same id
	f.issuer.Add(&jwttest.Key{ID: "rsa", Private: rsaKey(), Method: jwt.SigningMethodRS256})
	f.publish(t)
	claims := func(more map[string]any) map[string]any {
		all := map[string]any{"aud": "shop"}
		for name, value := range more {
			all[name] = value
		}
		return all
	}
	// unsafe signs with an algorithm that no issuer uses.
	unsafe := func(method jwt.SigningMethod, alg string, key any) string {
		token := jwt.NewWithClaims(method, jwt.MapClaims{"iss": authority, "aud": "shop", "exp": time.Now().Add(time.Hour).Unix()})
		token.Header["alg"], token.Header["kid"] = alg, "rsa"
		text, err := token.SignedString(key)
		if err != nil {
			t.Fatal(err)
		}
		return text
	}
	public, err := x509.MarshalPKIXPublicKey(rsaKey().Public())
	if err != nil {
		t.Fatal(err)
	}
	asPEM := pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: public})
	valid := f.issuer.Token(claims(nil))
	head, rest, _ := strings.Cut(valid, ".")
	body, signature, _ := strings.Cut(rest, ".")
	// raw signs a body that no JSON encoder produces.
	raw := func(body string) string {
		text := head + "." + base64.RawURLEncoding.EncodeToString([]byte(body))
		signature, err := jwt.SigningMethodRS256.Sign(text, rsaKey())
		if err != nil {
			t.Fatal(err)
		}
		return text + "." + base64.RawURLEncoding.EncodeToString(signature)
	}
	if got := result(f.ask("Bearer " + valid)); got != "ok" {
		t.Fatalf("a valid token: %s", got)
	}
	if got := result(f.ask("Bearer " + raw(`{"iss":"`+authority+`","aud":"shop","exp":99999999999}`))); got != "ok" {
		t.Fatalf("a valid body: %s", got)
	}
	const refused = "401 token_invalid"
	for name, token := range map[string]string{
		"alg none":                 unsafe(jwt.SigningMethodNone, "none", jwt.UnsafeAllowNoneSignatureType),
		"alg None":                 unsafe(jwt.SigningMethodNone, "None", jwt.UnsafeAllowNoneSignatureType),
		"alg NONE":                 unsafe(jwt.SigningMethodNone, "NONE", jwt.UnsafeAllowNoneSignatureType),
		"alg nOnE":                 unsafe(jwt.SigningMethodNone, "nOnE", jwt.UnsafeAllowNoneSignatureType),
		"no alg":                   unsafe(jwt.SigningMethodNone, "", jwt.UnsafeAllowNoneSignatureType),
		"HS256 with public key":    unsafe(jwt.SigningMethodHS256, "HS256", asPEM),
		"HS256 with DER":           unsafe(jwt.SigningMethodHS256, "HS256", public),
		"HS256 as RS256":           unsafe(jwt.SigningMethodHS256, "RS256", asPEM),
		"key of another issuer":    other.Token(claims(nil)),
		"kid with a path":          f.issuer.Sign(claims(nil), map[string]any{"kid": "../../rsa"}),
		"kid with SQL":             f.issuer.Sign(claims(nil), map[string]any{"kid": "x' UNION SELECT 'a"}),
		"kid that is a number":     f.issuer.Sign(claims(nil), map[string]any{"kid": 1}),
		"unknown crit":             f.issuer.Sign(claims(nil), map[string]any{"crit": []string{"x"}, "x": 1}),
		"empty crit":               f.issuer.Sign(claims(nil), map[string]any{"crit": []string{}}),
		"logout token":             f.issuer.Sign(claims(nil), map[string]any{"typ": "logout+jwt"}),
		"jwk of the attacker":      other.Sign(claims(nil), map[string]any{"kid": nil, "jwk": json.RawMessage(other.KeySet())}),
		"jku of the attacker":      other.Sign(claims(nil), map[string]any{"jku": "http://127.0.0.1:1/keys", "x5u": "http://127.0.0.1:1/cert"}),
		"expired":                  f.issuer.Token(claims(map[string]any{"exp": time.Now().Add(-time.Hour).Unix()})),
		"no exp":                   f.issuer.Token(claims(map[string]any{"exp": nil})),
		"exp 0":                    f.issuer.Token(claims(map[string]any{"exp": 0})),
		"exp as a string":          f.issuer.Token(claims(map[string]any{"exp": fmt.Sprint(time.Now().Add(time.Hour).Unix())})),
		"exp 1e400":                raw(`{"iss":"` + authority + `","aud":"shop","exp":1e400}`),
		"exp 1e30":                 raw(`{"iss":"` + authority + `","aud":"shop","exp":1e30}`),
		"nbf -1e400":               raw(`{"iss":"` + authority + `","aud":"shop","exp":99999999999,"nbf":-1e400}`),
		"not valid yet":            f.issuer.Token(claims(map[string]any{"nbf": time.Now().Add(time.Hour).Unix()})),
		"another issuer":           f.issuer.Token(claims(map[string]any{"iss": authority + "/"})),
		"no issuer":                f.issuer.Token(claims(map[string]any{"iss": nil})),
		"another audience":         f.issuer.Token(claims(map[string]any{"aud": []string{"pay"}})),
		"no audience":              f.issuer.Token(claims(map[string]any{"aud": nil})),
		"sub that is a list":       f.issuer.Token(claims(map[string]any{"sub": []string{"ann"}})),
		"64 KB":                    f.issuer.Token(claims(map[string]any{"x": strings.Repeat("x", 48<<10)})),
		"no signature":             head + "." + body + ".",
		"two parts":                head + "." + body,
		"four parts":               valid + ".x",
		"signature of another":     head + "." + body + "." + signature[:len(signature)-8] + "AAAAAAAA",
		"changed body":             head + "." + body[:len(body)-4] + "AAAA." + signature,
		"empty":                    "",
		"not a token":              "hunter2",
		"dots":                     "..",
		"two tokens":               valid + ", " + valid,
		"claims that are a list":   raw(`["a"]`),
		"claims that are null":     raw(`null`),
		"issuer in another member": raw(`{"ISS":"` + authority + `","aud":"shop","exp":99999999999}`),
	} {
		x := f.ask("Bearer " + token)
		if got := result(x); got != refused {
			t.Errorf("%s: %s, want %s", name, got, refused)
			continue
		}
		if challenge := string(x.Response.Fields.Get("WWW-Authenticate")); !strings.HasPrefix(challenge, `Bearer realm="shop", error="invalid_token", error_description="`) {
			t.Errorf("%s: WWW-Authenticate: %s", name, challenge)
		}
	}
	for name, headers := range map[string][]string{"twice": {"Bearer " + valid, "Bearer " + valid}, "and basic": {"Basic YTpi", "Bearer " + valid}} {
		if got := result(f.ask(headers...)); got != "400 authorization_ambiguous" {
			t.Errorf("%s: %s", name, got)
		}
	}
}

func TestAlgorithms(t *testing.T) {
	_, ed, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	f := newFixture(t, &spec.Provider{Algorithms: []string{"PS256", "EdDSA"}}, nil)
	for _, tt := range []struct {
		method jwt.SigningMethod
		key    crypto.Signer
		want   string
	}{
		{jwt.SigningMethodPS256, rsaKey(), "ok"},
		{jwt.SigningMethodEdDSA, ed, "ok"},
		{jwt.SigningMethodRS256, rsaKey(), "401 token_invalid"},
	} {
		f.issuer.Add(&jwttest.Key{ID: tt.method.Alg(), Private: tt.key, Method: tt.method})
		f.publish(t)
		if got := result(f.ask("Bearer " + f.issuer.Token(nil))); got != tt.want {
			t.Errorf("%s: %s, want %s", tt.method.Alg(), got, tt.want)
		}
	}
}

// A known token is no longer accepted when it expires, when its key is removed, or when the settings no longer allow
// it.
func TestKnownTokenEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		skew := spec.Duration(10 * time.Second)
		f := newFixture(t, &spec.Provider{ClockSkew: &skew}, nil)
		want := func(when, token, want string) {
			t.Helper()
			if got := result(f.ask("Bearer " + token)); got != want {
				t.Errorf("%s: %s, want %s", when, got, want)
			}
		}
		short := f.issuer.Token(map[string]any{"exp": time.Now().Add(time.Minute).Unix()})
		want("new", short, "ok")
		time.Sleep(69 * time.Second)
		want("within the skew", short, "ok")
		time.Sleep(time.Second)
		want("expired", short, "401 token_invalid")

		token := f.issuer.Token(map[string]any{"aud": "shop"})
		f.use(&spec.Provider{Audience: spec.AnyAudience})
		want("new", token, "ok")
		f.use(&spec.Provider{})
		want("no audience", token, "401 token_invalid")
		f.use(&spec.Provider{Audience: "pay"})
		want("another audience", token, "401 token_invalid")
		f.use(&spec.Provider{Audience: "shop"})
		want("the audience is back", token, "ok")
		f.keys.Delete(authority)
		want("no newer keys", token, "ok")
		f.issuer = jwttest.New(authority)
		f.publish(t)
		want("the key was withdrawn", token, "401 token_invalid")
		f.Use(nil, nil, nil)
		want("no provider", token, "503 token_keys_unavailable")
	})
}

func TestUnknownKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var calls atomic.Int32
		var next *keyset.Document
		var failure error
		f := newFixture(t, &spec.Provider{}, func(ctx context.Context, provider string) (*keyset.Document, error) {
			if provider != "main" {
				t.Errorf("refresh of %q", provider)
			}
			calls.Add(1)
			select {
			case <-time.After(time.Second):
			case <-ctx.Done():
				return nil, ctx.Err()
			}
			return next, failure
		})
		old := f.issuer.Token(nil)
		f.issuer.Rotate()
		token, expired := f.issuer.Token(nil), f.issuer.Token(map[string]any{"exp": 1})
		next = document(t, f.issuer)
		if got := result(f.ask("Bearer " + expired)); got != "401 token_invalid" || calls.Load() != 0 {
			t.Errorf("an expired token with an unknown key: %s, %d calls", got, calls.Load())
		}
		var requests sync.WaitGroup
		for range 100 {
			requests.Go(func() {
				if got := result(f.ask("Bearer " + token)); got != "ok" {
					t.Errorf("with a new key: %s", got)
				}
			})
		}
		requests.Wait()
		if calls.Load() != 1 {
			t.Errorf("%d calls for 100 requests, want 1", calls.Load())
		}
		for name, token := range map[string]string{"old": old, "new": token} {
			if got := result(f.ask("Bearer " + token)); got != "ok" || calls.Load() != 1 {
				t.Errorf("%s key: %s, %d calls", name, got, calls.Load())
			}
		}

		f.issuer.Rotate()
		token = f.issuer.Token(nil)
		if got := result(f.ask("Bearer " + token)); got != "401 token_invalid" {
			t.Errorf("a key that the provider doesn't have: %s", got)
		}
		failure = errors.New("secret")
		if x := f.ask("Bearer " + token); result(x) != "503 token_keys_unavailable" || x.Response.Fields.Get("Retry-After") == nil {
			t.Errorf("during an outage: %s", result(x))
		}
		if got := result(f.ask("Bearer " + old)); got != "ok" {
			t.Errorf("a known key during an outage: %s", got)
		}
		// The key set arrives through the store.
		f.publish(t)
		if got := result(f.ask("Bearer " + token)); got != "ok" {
			t.Errorf("after the outage: %s", got)
		}
	})
}

// While the keys can't be fetched again because of an invented key id, a token that was issued after the last fetch may
// have a new key.
func TestNewKeyDuringCooldown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var until time.Time
		var calls int
		var f *fixture
		f = newFixture(t, &spec.Provider{}, func(context.Context, string) (*keyset.Document, error) {
			if calls++; time.Now().Before(until) {
				return f.keys.Get("main", authority), &keyset.CooldownError{Until: until}
			}
			until = time.Now().Add(keyset.Cooldown)
			f.publish(t)
			return f.keys.Get("main", authority), nil
		})
		issued := func(i *jwttest.Issuer, ago time.Duration) string {
			return "Bearer " + i.Token(map[string]any{"iat": time.Now().Add(-ago).Unix()})
		}
		invented := jwttest.New(authority)
		invented.Rotate()
		if got := result(f.ask(issued(invented, 0))); got != "401 token_invalid" {
			t.Errorf("an invented key, after a fetch: %s", got)
		}
		time.Sleep(10*time.Second + time.Millisecond)
		f.issuer.Rotate()
		f.issuer.Rotate()
		token := issued(f.issuer, 0)
		for name, token := range map[string]string{"new": token, "within the skew": issued(f.issuer, 40*time.Second)} {
			if x := f.ask(token); result(x) != "503 token_key_unknown" || string(x.Response.Fields.Get("Retry-After")) != "20" || x.Identity != nil {
				t.Errorf("%s: %s, Retry-After: %s", name, result(x), x.Response.Fields.Get("Retry-After"))
			}
		}
		for name, token := range map[string]string{"old": issued(f.issuer, 41*time.Second), "without iat": "Bearer " + f.issuer.Token(nil)} {
			if got := result(f.ask(token)); got != "401 token_invalid" {
				t.Errorf("%s: %s", name, got)
			}
		}
		time.Sleep(20 * time.Second)
		if got := result(f.ask(token)); got != "ok" || calls != 6 {
			t.Errorf("after the cooldown: %s, %d calls", got, calls)
		}
	})
}

// Verify checks another audience, for the ID tokens of a login.
func TestVerify(t *testing.T) {
	f := newFixture(t, &spec.Provider{Audience: "shop"}, nil)
	token := f.issuer.Token(map[string]any{"aud": "client", "groups": strings.Repeat("a", 100_000)}) // too long for a bearer token
	if caller, err := f.Verify(t.Context(), "main", token, "client"); err != nil || caller.Subject != "ann" {
		t.Errorf("%+v, %v", caller, err)
	}
	for provider, audience := range map[string]string{"main": "shop", "other": "client"} {
		if caller, err := f.Verify(t.Context(), provider, token, audience); err == nil {
			t.Errorf("%s, %s: accepted as %+v", provider, audience, caller)
		}
	}
}

// The memory for known tokens is limited, and the tokens that were removed from it are still accepted.
func TestManyTokens(t *testing.T) {
	f := newFixture(t, &spec.Provider{}, nil)
	filler := strings.Repeat("x", 8<<10)
	var first string
	for i := range 1200 { // 13 MB of tokens
		token := f.issuer.Token(map[string]any{"sub": fmt.Sprint(i), "x": filler})
		if i == 0 {
			first = token
		}
		if x := f.ask("Bearer " + token); x.Principal != fmt.Sprint(i) {
			t.Fatalf("token %d: %s %s", i, result(x), x.Principal)
		}
	}
	if x := f.ask("Bearer " + first); x.Principal != "0" {
		t.Errorf("the first token: %s", result(x))
	}
}

func TestCounts(t *testing.T) {
	f := newFixture(t, &spec.Provider{}, nil)
	f.step = f.Token("shop", &jwtauth.Rule{Provider: "main", Mode: spec.ModeObserve})
	for _, authorization := range [][]string{nil, {"Bearer x"}, {"Bearer x"}, {"Bearer " + f.issuer.Token(nil)}} {
		if x := f.ask(authorization...); x.Response.Status != 0 || x.Identity != nil {
			t.Errorf("%v: %s", authorization, result(x))
		}
	}
	got := map[string]uint64{}
	for c := range f.Counts() {
		got[c.Provider+" "+c.Result] = c.Requests
	}
	if want := "map[main absent:1 main invalid:2 main valid:1]"; fmt.Sprint(got) != want {
		t.Errorf("%v, want %s", got, want)
	}
}
