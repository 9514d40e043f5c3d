package access_test

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"grapevine/gateway/auth/dpop/dpoptest"
	"grapevine/gateway/auth/keyset"
	"grapevine/gateway/gatewaytest"
	"grapevine/internal/testing/testutil"
)

// The claims are those that Keycloak's DPoPUtil sets.
func TestDPoPTokensOfKeycloak(t *testing.T) {
	f, issuer, c, nonce := startDPoP(t, `"respond":{},"requireAuth":true`)
	for _, row := range []struct {
		cnf  map[string]string
		want int
	}{
		{map[string]string{"jkt": c.Thumbprint}, 200},
		{map[string]string{"jkt": "other"}, 401},
		{map[string]string{"jkt": c.Thumbprint, "x5t#S256": "a"}, 401},
		{map[string]string{"jkt": c.Thumbprint, "unknown": "a"}, 401},
		{map[string]string{}, 401},
	} {
		row.cnf["kc-jkt-type"] = "DPoP"
		c.Token = issuer.Token(map[string]any{"aud": "shop", "typ": "DPoP", "cnf": row.cnf})
		if got := f.Get("/x", c.Headers(nonce)); got.StatusCode != row.want {
			t.Errorf("%v: %d %s", row.cnf, got.StatusCode, got.Body)
		}
		f.Get("/x", "Authorization: Bearer "+c.Token).WantProblem(t, 401, "token_invalid")
	}
}

// Duende.AccessTokenManagement splits a challenge at commas, and trims no spaces.
func TestDPoPChallengeBeginsWithError(t *testing.T) {
	f, _, c, _ := startDPoP(t, `"respond":{},"auth":{"requireProof":true,"resourceMetadata":true}`)
	for code, request := range map[string]string{"use_dpop_nonce": c.Headers(""), "invalid_dpop_proof": "Authorization: DPoP " + c.Token} {
		challenge := f.Get("/x", request).Header.Get("WWW-Authenticate")
		testutil.Contains(t, challenge, `DPoP error="`+code+`", resource_metadata="`, `, realm="r", error_description="`, ` EdDSA"`)
	}
}

// Duende's OidcClient sends a failed request again unless the response has the nonce of its proof.
func TestDPoPResponsesRepeatTheNonce(t *testing.T) {
	backend := gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.RawQuery != "" {
			w.Header().Set("DPoP-Nonce", r.URL.RawQuery)
		}
		w.WriteHeader(http.StatusConflict)
	})
	f, _, c, nonce := startDPoP(t, `"backends":["`+backend+`"],"requireAuth":true,"forwardAuthorization":false,"cors":{"origins":["*"]}`)
	f.Put("gateway/routes/open", gatewaytest.Forwarding(`"path":"/open","allowAnonymous":true,"auth":{"mode":"observe"}`, backend))
	for _, row := range []struct{ name, target, sent, want string }{
		{"error of the backend", "/x", nonce, nonce},
		{"useless nonce of the backend", "/x?own", nonce, nonce},
		{"error of the gateway", "/other", nonce, nonce},
		{"open route", "/open", "old", "old"},
		{"backend that verifies proofs", "/open?own", "old", "own"},
	} {
		got := strings.Join(f.Get(row.target, c.Headers(row.sent)).Header.Values("DPoP-Nonce"), ",")
		if got != row.want {
			t.Errorf("%s: got %q, want %q", row.name, got, row.want)
		}
	}
	for _, request := range []string{"Accept: */*", "DPoP: a.!.b", c.Headers("a\r\nb"), c.Headers(strings.Repeat("a", 257))} {
		if got := f.Get("/open", request).Header.Values("DPoP-Nonce"); got != nil {
			t.Errorf("%.20s: got the nonce %q", request, got)
		}
	}
	newer := f.Get("/x", c.Headers("old")).Header.Get("DPoP-Nonce")
	f.WantAnswer(http.StatusConflict, "GET", "/x", c.Headers(newer))
	exposed := f.Get("/x", c.Headers(nonce)).Header.Values("Access-Control-Expose-Headers")
	testutil.Contains(t, strings.Join(exposed, ","), "DPoP-Nonce", "Retry-After")
}

// The provider's key, its token and the client's proof all use the name from RFC 9864.
func TestDPoPWithTheNameEd25519(t *testing.T) {
	f, issuer, _, nonce := startDPoP(t, `"respond":{},"auth":{"requireProof":true}`)
	type fields = map[string]any
	hash := func(text string) string {
		sum := sha256.Sum256([]byte(text))
		return base64.RawURLEncoding.EncodeToString(sum[:])
	}
	key := `{"crv":"Ed25519","kty":"OKP","x":"` + base64.RawURLEncoding.EncodeToString(dpoptest.AddEd25519(issuer)) + `"}`
	keys, err := keyset.Usable([]byte(strings.ReplaceAll(string(issuer.KeySet()), "EdDSA", "Ed25519")))
	gatewaytest.MustSucceed(t, err)
	f.Put("gateway/jwks/main", strings.Replace(issuer.Document(), string(issuer.KeySet()), string(keys), 1))
	token := issuer.Sign(fields{"aud": "shop", "cnf": fields{"jkt": hash(key)}}, fields{"alg": "Ed25519"})
	claims := fields{"jti": "1", "iat": 1, "htm": "GET", "htu": "http://gateway.test/x", "ath": hash(token), "nonce": nonce}
	proof := issuer.Sign(claims, fields{"alg": "Ed25519", "typ": "dpop+jwt", "jwk": json.RawMessage(key)})
	wantProofAccepted(t, f.Get("/x", "Authorization: DPoP "+token, "DPoP: "+proof))
}
