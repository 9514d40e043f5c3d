package access_test

import (
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"grapevine/gateway/gatewaytest"
	"grapevine/internal/testing/testutil"
)

// withCertificate sends a request as if its connection had a verified client certificate.
func withCertificate(f *gatewaytest.Fixture, der, target, field string) *httptest.ResponseRecorder {
	r, w := httptest.NewRequest("GET", "https://gateway.test"+target, nil), httptest.NewRecorder()
	chain := []*x509.Certificate{{Raw: []byte(der)}}
	r.TLS = &tls.ConnectionState{PeerCertificates: chain, VerifiedChains: [][]*x509.Certificate{chain}}
	name, value, _ := strings.Cut(field, ": ")
	r.Header.Set(name, value)
	f.Gateway.ServeHTTP(w, r)
	return w
}

func thumbprintOf(der string) string {
	sum := sha256.Sum256([]byte(der))
	return base64.RawURLEncoding.EncodeToString(sum[:])
}

func TestBoundTokens(t *testing.T) {
	f, issuer := gatewaytest.StartIssuer(t, "")
	f.Put("gateway/config/auth", gatewaytest.Provider(""))
	f.Put("gateway/routes/r", `{"path":"/r","respond":{},"requireAuth":true}`)
	bound := func(cnf any) string { return gatewaytest.Bearer(issuer, map[string]any{"cnf": cnf}) }
	own := bound(map[string]any{"x5t#S256": thumbprintOf("own")})
	for range 2 { // the second time, the token is cached
		if w := withCertificate(f, "own", "/r", own); w.Code != 200 {
			t.Errorf("with its certificate: got %d %s", w.Code, w.Body)
		}
		testutil.Contains(t, withCertificate(f, "other", "/r", own).Body.String(), "bound to another client certificate")
		testutil.Contains(t, f.Get("/r", own).Header.Get("WWW-Authenticate"), "the connection has none")
	}
	others := []any{map[string]any{"jkt": "x"}, map[string]any{"jkt": "x", "x5t#S256": thumbprintOf("own")}, map[string]any{"x5t#S256": 1}, "text"}
	for _, cnf := range others {
		testutil.Contains(t, withCertificate(f, "own", "/r", bound(cnf)).Body.String(), "can't check the proof")
	}
	f.Put("gateway/config/auth", gatewaytest.Provider(`,"allowUncheckedBinding":true`))
	f.WantAnswer(200, "GET", "/r", own)
	f.WantAnswer(200, "GET", "/r", bound(others[0]))
}

func TestSchemeDPoP(t *testing.T) {
	f, issuer := gatewaytest.StartIssuer(t, "")
	backend := gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, "%s %.5s %s", r.Header.Get("X-User-Id"), r.Header.Get("Authorization"), r.Header.Get("DPoP"))
	})
	f.Put("gateway/config/auth", gatewaytest.Provider(""))
	f.Put("gateway/routes/required", gatewaytest.Forwarding(`"path":"/required","requireAuth":true`, backend))
	f.Put("gateway/routes/optional", gatewaytest.Forwarding(`"path":"/optional","auth":{"mode":"optional"}`, backend))
	bearer := gatewaytest.Bearer(issuer, map[string]any{"sub": "ann", "cnf": map[string]any{"jkt": "x"}})
	valid := strings.Replace(bearer, "Bearer", "DPoP", 1)
	const invalid, proof = "Authorization: DPoP other", "DPoP: a.b.c"
	f.Get("/required", valid, proof).WantProblem(t, 401, "token_missing")

	f.Put("gateway/config/auth", gatewaytest.Provider(`,"allowUncheckedBinding":true`))
	f.Get("/required", invalid, proof).WantProblem(t, 401, "token_invalid")
	f.Get("/required", valid, bearer).WantProblem(t, 400, "authorization_ambiguous")
	for _, tt := range []struct{ path, field, want string }{
		{"/required", valid, "ann DPoP  a.b.c"},
		{"/optional", valid, "ann DPoP  a.b.c"},
		{"/optional", invalid, " DPoP  a.b.c"},
	} {
		if got := f.Get(tt.path, tt.field, proof).Body; got != tt.want {
			t.Errorf("%s with %.30s: got %q, want %q", tt.path, tt.field, got, tt.want)
		}
	}
}

func TestFileAllowsUncheckedBindingsOfAStoredProvider(t *testing.T) {
	for authority, want := range map[string]int{"https://issuer.test": 200, "https://other.test": 401} {
		f, issuer := gatewaytest.StartIssuer(t, `config: {auth: {providers: {main: {authority: "`+authority+`", allowUncheckedBinding: true}}}}`)
		token := gatewaytest.Bearer(issuer, map[string]any{"cnf": map[string]any{"jkt": "x"}})
		f.Put("gateway/config/auth", gatewaytest.Provider(""))
		f.Put("gateway/routes/r", `{"path":"/r","respond":{},"requireAuth":true}`)
		f.WantAnswer(want, "GET", "/r", token)
		f.Put("gateway/config/auth", gatewaytest.Provider(`,"allowUncheckedBinding":false`))
		f.WantAnswer(401, "GET", "/r", token)
	}
}

func TestBindingInAnIntrospection(t *testing.T) {
	f, issuer := gatewaytest.StartIssuer(t, `secrets: {s: secret}`)
	endpoint := gatewaytest.Serve(t, func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"active":true,"cnf":{"x5t#S256":%q}}`, thumbprintOf("own"))
	})
	f.Put("gateway/config/auth", gatewaytest.Provider(`,"requireHttpsMetadata":false,"introspection":{"endpoint":"`+endpoint+`","clientId":"c","clientSecret":"secret:s","scopes":["pay"]}`))
	f.Put("gateway/routes/r", `{"path":"/r","respond":{},"requireAuth":true}`)
	token := gatewaytest.Bearer(issuer, map[string]any{"scope": "pay"})
	f.Get("/r", token).WantProblem(t, 401, "token_invalid")
	if w := withCertificate(f, "own", "/r", token); w.Code != 200 {
		t.Errorf("with its certificate: got %d %s", w.Code, w.Body)
	}
}
