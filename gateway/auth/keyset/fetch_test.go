package keyset_test

import (
	"context"
	"crypto/ecdh"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"math/big"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/MicahParks/jwkset"

	"grapevine/gateway/auth/keyset"
)

// issuer is a provider whose responses the test sets.
type issuer struct {
	*httptest.Server
	mu       sync.Mutex // guards the fields below
	metadata map[string]any
	keys     string
	etag     string
	down     bool
	fetches  int // of the key set
	unsaid   int // responses without the key set, because it has not changed
}

func newIssuer(t *testing.T, serve func(http.Handler) *httptest.Server) *issuer {
	t.Helper()
	i := &issuer{keys: set(newKey(t, "a"))}
	i.Server = serve(i)
	t.Cleanup(i.Close)
	i.metadata = map[string]any{"issuer": i.URL, "jwks_uri": i.URL + "/keys", "token_endpoint": i.URL + "/token"}
	return i
}

func (i *issuer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.down {
		panic(http.ErrAbortHandler)
	}
	switch r.URL.Path {
	case "/.well-known/openid-configuration":
		json.NewEncoder(w).Encode(i.metadata)
	case "/keys":
		i.fetches++
		if i.etag != "" && r.Header.Get("If-None-Match") == i.etag {
			i.unsaid++
			w.WriteHeader(http.StatusNotModified)
			return
		}
		if i.etag != "" {
			w.Header().Set("ETag", i.etag)
		}
		fmt.Fprint(w, i.keys)
	case "/moved":
		http.Redirect(w, r, "/keys", http.StatusFound)
	case "/away":
		http.Redirect(w, r, strings.Replace(i.URL, "127.0.0.1", "localhost", 1)+"/keys", http.StatusFound)
	case "/circle":
		http.Redirect(w, r, "/circle", http.StatusFound)
	case "/slow":
		<-r.Context().Done()
	default:
		http.Error(w, "secret text of the provider", http.StatusInternalServerError)
	}
}

// change modifies the provider while no request uses it.
func (i *issuer) change(do func()) {
	i.mu.Lock()
	defer i.mu.Unlock()
	do()
}

func (i *issuer) provider() keyset.Provider {
	return keyset.Provider{Authority: i.URL, AllowHTTP: true}
}

// jwk returns a public or private key as JSON.
func jwk(t *testing.T, key any, id string, use jwkset.USE) string {
	t.Helper()
	options := jwkset.JWKOptions{Marshal: jwkset.JWKMarshalOptions{Private: true}, Metadata: jwkset.JWKMetadataOptions{KID: id, USE: use}}
	if _, is := key.(ed25519.PublicKey); is {
		options.Metadata.ALG = jwkset.AlgEdDSA
	}
	made, err := jwkset.NewJWKFromKey(key, options)
	if err != nil {
		t.Fatal(err)
	}
	text, err := json.Marshal(made.Marshal())
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func newKey(t *testing.T, id string) string {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return jwk(t, &key.PublicKey, id, jwkset.UseSig)
}

func set(keys ...string) string { return `{"keys":[` + strings.Join(keys, ",") + `]}` }

func ids(t *testing.T, keys json.RawMessage) string {
	t.Helper()
	var parsed jwkset.JWKSMarshal
	if err := json.Unmarshal(keys, &parsed); err != nil {
		t.Fatal(err)
	}
	if _, err := parsed.ToStorage(); err != nil {
		t.Errorf("a verifier can't use the keys: %v", err)
	}
	var list []string
	for _, k := range parsed.Keys {
		list = append(list, k.KID)
	}
	return strings.Join(list, " ")
}

func TestFetch(t *testing.T) {
	i := newIssuer(t, httptest.NewServer)
	i.etag = `"1"`
	first, err := keyset.Fetch(t.Context(), i.provider(), nil)
	if err != nil {
		t.Fatal(err)
	}
	if first.Issuer != i.URL || first.Authority != i.URL || first.TokenEndpoint != i.URL+"/token" || ids(t, first.Keys) != "a" || first.FetchedAt.IsZero() {
		t.Errorf("got %+v", first)
	}
	if again, err := keyset.Fetch(t.Context(), i.provider(), first); again != first || err != nil || i.unsaid != 1 {
		t.Errorf("without a change: got %p, want %p; %v; %d responses without the keys", again, first, err, i.unsaid)
	}
	i.change(func() { i.keys, i.etag = set(newKey(t, "b"), newKey(t, "a")), `"2"` })
	next, err := keyset.Fetch(t.Context(), i.provider(), first)
	if err != nil || ids(t, next.Keys) != "a b" {
		t.Errorf("after a change: got %+v, %v", next, err)
	}
	// Some providers return their keys in another order each time.
	i.change(func() {
		var keys jwkset.JWKSMarshal
		if err := json.Unmarshal([]byte(i.keys), &keys); err != nil {
			t.Error(err)
		}
		keys.Keys[0], keys.Keys[1] = keys.Keys[1], keys.Keys[0]
		text, _ := json.Marshal(keys)
		i.keys, i.etag = string(text), `"3"`
	})
	if again, err := keyset.Fetch(t.Context(), i.provider(), next); again != next || err != nil {
		t.Errorf("in another order: got %+v, %v", again, err)
	}
}

func TestFetchRefuses(t *testing.T) {
	i := newIssuer(t, httptest.NewServer)
	good := i.metadata
	// Every URL leads to this test's own server, so that a broken check contacts nobody else.
	elsewhere := strings.Replace(i.URL, "127.0.0.1", "localhost", 1)
	for _, row := range []struct {
		name     string
		metadata map[string]any // replaces parts of the good metadata
		keys     string
		provider func(*keyset.Provider)
		want     string
	}{
		{name: "another issuer", metadata: map[string]any{"issuer": elsewhere}, want: "but authority is"},
		{name: "a slash more", metadata: map[string]any{"issuer": i.URL + "/"}, want: "including a slash at the end"},
		{name: "no issuer", metadata: map[string]any{"issuer": ""}, want: `the issuer is ""`},
		{name: "metadata of another type", metadata: map[string]any{"issuer": 1}, want: "not an OpenID Connect discovery document"},
		{name: "no keys", metadata: map[string]any{"jwks_uri": ""}, want: "jwks_uri is missing"},
		{name: "without TLS", provider: func(p *keyset.Provider) { p.AllowHTTP = false }, want: "unless requireHttpsMetadata is false"},
		{name: "without TLS on another host", metadata: map[string]any{"jwks_uri": elsewhere + "/keys"}, want: "not on the authority's host"},
		{name: "token endpoint without TLS on another host", metadata: map[string]any{"token_endpoint": elsewhere + "/token"}, want: "token_endpoint"},
		{name: "a file", metadata: map[string]any{"jwks_uri": "file:///keys"}, want: "is not a URL with a host"},
		{name: "a user", metadata: map[string]any{"jwks_uri": strings.Replace(i.URL, "http://", "https://user:password@", 1) + "/keys"}, want: "without a user"},
		{name: "redirect to another server", metadata: map[string]any{"jwks_uri": i.URL + "/away"}, want: "redirected to another server, http://localhost:"},
		{name: "redirects without end", metadata: map[string]any{"jwks_uri": i.URL + "/circle"}, want: "more than 3 redirects"},
		{name: "an error", metadata: map[string]any{"jwks_uri": i.URL + "/broken"}, want: "status 500"},
		{name: "10 MB", keys: set(newKey(t, strings.Repeat("x", 10<<20))), want: "more than 1048576 bytes"},
		{name: "more than the store takes", keys: set(newKey(t, strings.Repeat("x", 300<<10))), want: "that can be stored"},
		{name: "no key set", keys: "<html>", want: "not a JSON Web Key Set"},
		{name: "an empty key set", keys: set(), want: "none of the 0 keys can be used"},
		{name: "an unusable key", keys: set(`{"kty":"oct","k":"c2VjcmV0"}`), want: "none of the 1 keys can be used"},
		{name: "broken authorities", provider: func(p *keyset.Provider) { p.CA = "x" }, want: "ca: there is no certificate"},
		{name: "no access", provider: func(p *keyset.Provider) { p.Unreachable = "no access" }, want: "no access"},
	} {
		t.Run(row.name, func(t *testing.T) {
			i.change(func() {
				i.metadata, i.keys = map[string]any{}, row.keys
				for _, from := range []map[string]any{good, row.metadata} {
					for name, value := range from {
						i.metadata[name] = value
					}
				}
				if i.keys == "" {
					i.keys = set(newKey(t, "a"))
				}
			})
			p := i.provider()
			if row.provider != nil {
				row.provider(&p)
			}
			d, err := keyset.Fetch(t.Context(), p, nil)
			if err == nil || !strings.Contains(err.Error(), row.want) || strings.Contains(err.Error(), "secret") {
				t.Errorf("got %v, %v; want %q", d, err, row.want)
			}
		})
	}
	i.change(func() { i.metadata, i.keys = good, set(newKey(t, "a")) })
	i.change(func() { i.metadata["jwks_uri"] = i.URL + "/moved" })
	if _, err := keyset.Fetch(t.Context(), i.provider(), nil); err != nil {
		t.Errorf("redirect on the same server: %v", err)
	}
	i.change(func() { i.metadata["jwks_uri"] = i.URL + "/slow" })
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	if _, err := keyset.Fetch(ctx, i.provider(), nil); err == nil || !strings.Contains(err.Error(), "no complete response in time") {
		t.Errorf("a slow provider: %v", err)
	}
}

// A provider's certificate may be issued by a private authority.
func TestPrivateAuthority(t *testing.T) {
	i := newIssuer(t, httptest.NewTLSServer)
	p := i.provider()
	p.AllowHTTP = false
	if _, err := keyset.Fetch(t.Context(), p, nil); err == nil || !strings.Contains(err.Error(), "certificate") {
		t.Errorf("an unknown authority: %v", err)
	}
	p.CA = string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: i.Certificate().Raw}))
	if _, err := keyset.Fetch(t.Context(), p, nil); err != nil {
		t.Error(err)
	}
}

// Only keys that verify signatures remain, and never a secret.
func TestUsable(t *testing.T) {
	rsaOf := func(bits int) *rsa.PublicKey {
		n := new(big.Int).Lsh(big.NewInt(1), uint(bits-1))
		return &rsa.PublicKey{N: n.Add(n, big.NewInt(1)), E: 65537}
	}
	edwards, _, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	exchange, err := ecdh.X25519().GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	private, err := ecdsa.GenerateKey(elliptic.P384(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	unmarked := strings.Replace(jwk(t, edwards, "edwards-unmarked", ""), `"alg":"EdDSA",`, "", 1)
	data := set(
		jwk(t, rsaOf(2048), "rsa", jwkset.UseSig), jwk(t, rsaOf(1024), "short", ""), jwk(t, rsaOf(16384), "long", ""), jwk(t, rsaOf(4096), "enc", jwkset.UseEnc),
		jwk(t, edwards, "edwards", ""), unmarked, jwk(t, exchange.PublicKey(), "exchange", ""), jwk(t, []byte("secret"), "symmetric", ""),
		jwk(t, private, "private", ""), `{"kty":"new","kid":"new"}`, `{"kty":1}`, `7`, `{"kty":"EC","crv":"P-256","x":"AA","y":"AA","kid":"off the curve"}`,
		strings.Replace(newKey(t, "signs"), `{`, `{"key_ops":["sign"],`, 1), strings.Replace(newKey(t, "verifies"), `{`, `{"key_ops":["verify"],"x5c":["no certificate"],`, 1),
	)
	keys, err := keyset.Usable(json.RawMessage(data))
	if err != nil {
		t.Fatal(err)
	}
	if got, want := ids(t, keys), "edwards edwards-unmarked private rsa verifies"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	// The names have quotes, because the base64 of a random key can contain any letters.
	for _, member := range []string{`"d"`, `"k"`, `"x5c"`} {
		if strings.Contains(string(keys), member) {
			t.Errorf("the key set contains %s", member)
		}
	}
}

func FuzzUsable(f *testing.F) {
	f.Add([]byte(`{"keys":[{"kty":"RSA","n":"AQAB","e":"AQAB","kid":"a"},{"kty":"EC","crv":"P-256","x":"AA","y":"AA"},{"kty":"OKP","crv":"Ed25519","x":"AA"}]}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		keys, err := keyset.Usable(data)
		if err != nil {
			return
		}
		if again, err := keyset.Usable(keys); err != nil || string(again) != string(keys) {
			t.Errorf("%s becomes %s, %v", keys, again, err)
		}
	})
}
