package access_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/gateway"
	"grapevine/gateway/auth/jwtauth/jwttest"
	"grapevine/gateway/gatewaytest"
	"grapevine/kv"
)

// newIssuer starts a token provider. While down is set, the provider closes all connections.
func newIssuer(t *testing.T) (issuer *jwttest.Issuer, down *atomic.Bool) {
	issuer, down = jwttest.New(""), new(atomic.Bool)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if down.Load() {
			panic(http.ErrAbortHandler)
		}
		issuer.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	issuer.URL = server.URL
	return issuer, down
}

// awaitKeys waits until a provider has keys, or has none.
func awaitKeys(f *gatewaytest.Fixture, provider, authority string, want bool) {
	f.T.Helper()
	for began := time.Now(); (f.Gateway.KeySets().Get(provider, authority) != nil) != want; <-time.After(20 * time.Millisecond) {
		if time.Since(began) > gatewaytest.WaitTimeout {
			f.T.Fatalf("provider %s: has keys: %v", provider, !want)
		}
	}
}

// A gateway that does not run in an agent fetches the keys of its providers itself.
func TestEmbeddedGatewayFetchesKeys(t *testing.T) {
	issuer, _ := newIssuer(t)
	f := gatewaytest.Start(t, fmt.Sprintf("config: {auth: {providers: {main: {authority: %q, requireHttpsMetadata: false}}}}", issuer.URL))
	awaitKeys(f, "main", issuer.URL, true)
	f.Put("gateway/config/auth", fmt.Sprintf(`{"providers":{"other":{"authority":%q,"requireHttpsMetadata":false}}}`, issuer.URL))
	awaitKeys(f, "other", issuer.URL, true)
}

// If the section gateway/config/auth has a fault, the gateway trusts no provider. It uses neither the previous
// version of the section nor the section in the configuration file.
func TestFaultyProviders(t *testing.T) {
	issuer, _ := newIssuer(t)
	provider := fmt.Sprintf(`{"authority":%q,"requireHttpsMetadata":false`, issuer.URL)
	f := gatewaytest.Start(t, "config: {auth: {providers: {file: "+provider+"}}}}")
	has := func(want string, valid bool) {
		t.Helper()
		providers, _, isValid := f.Gateway.Providers()
		if _, there := providers[want]; isValid != valid || there != valid || len(providers) > 1 {
			t.Errorf("providers %v, valid %v; want %s %v", providers, isValid, want, valid)
		}
	}
	has("file", true)
	f.Put("gateway/config/auth", `{"providers":{"key":`+provider+`}}}`)
	has("key", true)
	f.Put("gateway/config/auth", `{"providers":{"key":`+provider+`,"audience":1}}}`)
	has("key", false)
	f.Delete("gateway/config/auth")
	has("file", true)
	err := f.Check(kv.Put("gateway/config/auth", []byte(`{"providers":{"key":`+provider+`,"ca":"secret:absent"}}}`)))
	if err != nil {
		t.Errorf("a gateway without access to secrets refuses a reference to one: %v", err)
	}
}

// A reference to missing certificate authorities is refused.
func TestAuthoritiesOfProviders(t *testing.T) {
	store, err := kv.Open(kv.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { store.Close() })
	f := gatewaytest.StartWith(t, store, gateway.Options{Static: gatewaytest.Parse(t, ""), Secrets: gatewaytest.PlainSecrets{}})
	issuer, _ := newIssuer(t)
	value := fmt.Sprintf(`{"providers":{"main":{"authority":%q,"requireHttpsMetadata":false,"ca":"secret:absent"}}}`, issuer.URL)
	err = f.Check(kv.Put("gateway/config/auth", []byte(value)))
	if err == nil || !strings.Contains(err.Error(), `providers.main.ca "secret:absent": there is no key gateway/secrets/absent`) {
		t.Errorf("got %v", err)
	}
}

// Tokens with known keys are accepted for as long as the provider is down.
func TestHourWithoutProvider(t *testing.T) {
	issuer, down := newIssuer(t) // outside the bubble, because time stands still while a server in it waits for connections
	synctest.Test(t, func(t *testing.T) {
		store, err := kv.Open(kv.Options{})
		if err != nil {
			t.Fatal(err)
		}
		defer store.Close()
		g := gateway.New(gateway.Options{Source: store, Keeper: store, Static: gatewaytest.Parse(t, fmt.Sprintf(`
config: {auth: {providers: {main: {authority: %q, requireHttpsMetadata: false}}}}
routes: {shop: {path: /shop, respond: {body: hello}, requireAuth: true}}`, issuer.URL))})
		defer g.Close()
		if err := g.Load(); err != nil {
			t.Fatal(err)
		}
		ctx, stop := context.WithCancel(t.Context())
		ended := make(chan error)
		go func() { ended <- g.Run(ctx) }()
		get := func() int {
			request := httptest.NewRequest("GET", "/shop", nil)
			request.Header.Set("Authorization", "Bearer "+issuer.Token(nil))
			w := httptest.NewRecorder()
			g.ServeHTTP(w, request)
			return w.Code
		}
		synctest.Wait() // until the gateway has the keys
		down.Store(true)
		for began := time.Now(); time.Since(began) < time.Hour; <-time.After(time.Second) {
			if status := get(); status != http.StatusOK {
				t.Fatalf("status %d after %v", status, time.Since(began))
			}
		}
		stop()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
}
