package access_test

import (
	"fmt"
	"maps"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"grapevine/gateway/auth/dpop/dpoptest"
	"grapevine/gateway/auth/jwtauth/jwttest"
	"grapevine/gateway/auth/keyset/oidctest"
	"grapevine/gateway/gatewaytest"
	"grapevine/kv"
)

// startDPoP returns a gateway whose route has further fields, a client, and a valid nonce.
func startDPoP(t *testing.T, route string) (*gatewaytest.Fixture, *jwttest.Issuer, *dpoptest.Client, string) {
	f, issuer := gatewaytest.StartIssuer(t, `config: {auth: {providers: {main: {authority: "https://issuer.test", allowUncheckedBinding: true}}}}`)
	f.Put("gateway/config/auth", gatewaytest.Provider(`,"dpop":true`))
	f.Put("gateway/policies/once", `{"by":"caller","quota":{"limit":1}}`)
	f.Put("gateway/routes/r", `{"path":"/{**r}",`+route+`}`)
	c := dpoptest.New(issuer)
	challenge := f.Get("/x", c.Headers(""))
	challenge.WantProblem(t, 401, "use_dpop_nonce")
	return f, issuer, c, challenge.Header.Get("DPoP-Nonce")
}

func wantProofAccepted(t *testing.T, a gatewaytest.Answer) {
	t.Helper()
	if a.StatusCode != 200 {
		t.Errorf("got %d %s", a.StatusCode, a.Body)
	}
}

func TestDPoPProofs(t *testing.T) {
	type fields = map[string]any
	f, issuer, c, nonce := startDPoP(t, `"respond":{},"auth":{"mode":"optional","tokenQuery":"t"}`)
	with := func(claims, header fields) string {
		return "Authorization: DPoP " + c.Token + "\nDPoP: " + c.Proof(nonce, claims, header)
	}
	thief, private := dpoptest.New(issuer), maps.Clone(c.Key)
	private["d"] = "AQAB"
	for name, values := range map[string][]any{
		"jti": {nil, "", 1}, "iat": {nil, "1"}, "htm": {nil, "POST", []int{}}, "ath": {nil, "a"},
		"htu": {nil, "/x", "https://gateway.test/x", "http://gateway.test:81/x", "http://other.test/x", "http://gateway.test/x/", "http://gateway.test/X"},
		"typ": {nil, "JWT"}, "alg": {"none", "HS256"}, "crit": {[]string{"a"}}, "jwk": {nil, thief.Key, private, fields{"kty": "oct", "k": "AQAB"}},
	} {
		for _, value := range values {
			if got := f.Get("/x", with(fields{name: value}, fields{name: value})); !strings.Contains(got.Body, "invalid_dpop_proof") {
				t.Errorf("%s=%v: %d %s", name, value, got.StatusCode, got.Body)
			}
		}
	}
	f.Get("/x", "Authorization: DPoP "+c.Token).WantProblem(t, 401, "invalid_dpop_proof")
	f.Get("/x", c.Headers(nonce), "DPoP: second").WantProblem(t, 401, "invalid_dpop_proof")
	f.Get("/x", c.Headers("other.node")).WantProblem(t, 401, "use_dpop_nonce")
	f.Get("/x", strings.Replace(c.Headers(nonce), "DPoP", "Bearer", 1)).WantProblem(t, 401, "token_invalid")
	f.Get("/x?t="+c.Token).WantProblem(t, 401, "token_invalid")
	f.Get("/x?t=a", c.Headers(nonce)).WantProblem(t, 400, "authorization_ambiguous")
	alsoCertificate := issuer.Token(fields{"aud": "shop", "cnf": fields{"jkt": thief.Thumbprint, "x5t#S256": "a"}})
	for _, thief.Token = range []string{c.Token, issuer.Token(fields{"aud": "shop"}), alsoCertificate} {
		f.Get("/x", thief.Headers(nonce)).WantProblem(t, 401, "token_invalid")
	}
	wantProofAccepted(t, f.Get("/x", gatewaytest.Bearer(issuer, nil)))
	wantProofAccepted(t, f.Get("/x?a=b", with(fields{"htu": "HTTP://Gateway.test:80/%78"}, nil)))

	proxied := with(fields{"htu": "http://front.test/p/x"}, nil) + "\nX-Forwarded-Host: front.test\nX-Forwarded-Prefix: /p"
	f.Get("/x", proxied).WantProblem(t, 401, "invalid_dpop_proof")
	f.Put("gateway/config/headers", `{"trustedProxies":["loopback"]}`)
	wantProofAccepted(t, f.Get("/x", proxied))
	f.Put("gateway/config/tenancy", `{"resolvers":["path"],"acceptUnknown":true}`)
	wantProofAccepted(t, f.Get("/t/a/x", with(fields{"htu": "http://gateway.test/t/a/x"}, nil)))
}

func TestDPoPChallenge(t *testing.T) {
	f, _, c, nonce := startDPoP(t, `"respond":{},"requireAuth":true,"limits":{"rate":"once"},"cors":{"origins":["*"]},"transforms":{"response":{"set":{"Cache-Control":"max-age=9"}}}`)
	h := f.Get("/x", c.Headers("old")).Header
	if h.Get("Cache-Control") != "no-store" || !strings.Contains(h.Get("Access-Control-Expose-Headers"), "WWW-Authenticate, DPoP-Nonce") {
		t.Errorf("the challenge has %v", h)
	}
	if tally := fmt.Sprint(f.Gateway.TakeResults(nil)); tally != fmt.Sprint(f.Gateway.TakeResults(nil)) {
		t.Errorf("challenges count for outages: %s", tally)
	}
	proof := c.Headers(nonce)
	if e := f.ExplainRequest("GET http://gateway.test/x\n" + proof); e.Code != "" {
		t.Errorf("explained as %s: %s", e.Code, e.Detail)
	}
	wantProofAccepted(t, f.Get("/x", proof))
}

func TestDPoPWithCache(t *testing.T) {
	backend := gatewaytest.Serve(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Cache-Control", "private, max-age=600")
		w.Header().Set("DPoP-Nonce", "backend")
	})
	f, _, c, nonce := startDPoP(t, `"backends":["`+backend+`"],"pathPrefix":"/v2","requireAuth":true,"cache":{"perCaller":true}`)
	proof := c.Headers(nonce)
	wantProofAccepted(t, f.Get("/x", proof))
	f.Get("/x", proof).WantProblem(t, 401, "invalid_dpop_proof")
	if h := f.Get("/x", c.Headers(nonce)).Header; h.Get("Age") == "" || h.Get("DPoP-Nonce") != nonce {
		t.Errorf("want a cached response with the proof's nonce, got %v", h)
	}
}

func TestDPoPWithIntrospection(t *testing.T) {
	f, issuer, c, nonce := startDPoP(t, `"respond":{},"auth":{"requireProof":true}`)
	var binding atomic.Value
	endpoint := gatewaytest.Serve(t, func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"active":true,"cnf":%s}`, binding.Load())
	})
	f.Put("gateway/secrets/s", `{"value":"s"}`)
	f.Put("gateway/config/auth", gatewaytest.Provider(`,"dpop":true,"requireHttpsMetadata":false,"introspection":{"scopes":["pay"],"clientId":"a","clientSecret":"secret:s","endpoint":"`+endpoint+`"}`))
	c.Token = issuer.Token(map[string]any{"aud": "shop", "scope": "pay"})
	for cnf, want := range map[string]int{`{"jkt":"` + c.Thumbprint + `"}`: 200, `{"jkt":"other"}`: 401, "null": 401} {
		binding.Store(cnf)
		if got := f.Get("/x", c.Headers(nonce)); got.StatusCode != want {
			t.Errorf("cnf %s: %d %s", cnf, got.StatusCode, got.Body)
		}
	}
}

func TestDPoPIsRequired(t *testing.T) {
	f, issuer, c, nonce := startDPoP(t, `"respond":{},"auth":{"requireProof":true}`)
	bearer := gatewaytest.Bearer(issuer, nil)
	f.Get("/x").WantProblem(t, 401, "token_missing")
	f.Get("/x", bearer).WantProblem(t, 401, "token_invalid")
	if f.Check(kv.Put("gateway/config/auth", []byte(gatewaytest.Provider("")))) == nil {
		t.Error("dpop can be removed while a route needs it")
	}
	a := gatewaytest.AnnounceTo(t, f)
	a.Do(a.Own.Put(gatewaytest.InstanceKey("x/1"), []byte(`{"path":"/x","hosts":["gateway.test"],"requireAuth":true,"address":"`+gatewaytest.Backend(t, "x")+`"}`)))
	f.Get("/x", bearer).WantProblem(t, 401, "token_invalid")
	f.Get("/x", c.Headers(nonce)).Seen(t)

	f.Delete("gateway/routes/r")
	f.Put("gateway/requirements/q", `{"paths":["/**"],"requireProof":true}`)
	f.Get("/x", bearer).WantProblem(t, 403, "requirement_unmet")
	wantProofAccepted(t, f.Get("/x", c.Headers(nonce)))
	f.Put("gateway/config/auth", gatewaytest.Provider(`,"allowUncheckedBinding":true`))
	f.Get("/x", c.Headers(nonce)).WantProblem(t, 403, "requirement_unmet")
}

func TestDPoPWithRealProviderAndClient(t *testing.T) {
	t.Parallel()
	provider := oidctest.Start(t)
	f := gatewaytest.Start(t, "")
	f.Put("gateway/config/auth", `{"providers":{"main":{"authority":"`+provider.Issuer+`","audience":"`+oidctest.Audience+`","requireHttpsMetadata":false,"dpop":true}}}`)
	f.Put("gateway/routes/r", `{"path":"/x","respond":{"body":"paid"},"auth":{"requireProof":true,"resourceMetadata":true}}`)
	get := provider.DPoPClient()
	for _, want := range []string{"nonce", "200 paid", "200 paid"} {
		if got := get("http://" + f.Address + "/x?a=b"); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
