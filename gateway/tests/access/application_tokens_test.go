package access_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"grapevine/gateway/gatewaytest"
	"grapevine/gateway/telemetry/tail"
)

func TestTokensOfApplications(t *testing.T) {
	f, issuer := gatewaytest.StartIssuer(t, "")
	f.Put("gateway/secrets/k", fmt.Sprintf(`{"value":%q}`, issuer.KeySet()))
	f.Put("gateway/config/auth", `{"providers":{"app":{"keys":["secret:k"],"issuers":["https://issuer.test"],"audience":"shop","allowMissingIssuer":true}}}`)
	f.Put("gateway/policies/once", `{"by":"caller","quota":{"limit":1}}`)
	f.Put("gateway/routes/r", `{"path":"/r","backends":["`+gatewaytest.Backend(t, "b")+`"],"requireAuth":true,"limits":{"rate":"once"}}`)
	const id = "9007199254740993" // no float64 has this value
	seen := f.Get("/r", gatewaytest.Bearer(issuer, map[string]any{"iss": nil, "sub": json.Number(id)})).Seen(t)
	if got := seen.Header.Get("X-User-Id"); got != id {
		t.Errorf("the caller is %q", got)
	}
	if got := f.Get("/r", gatewaytest.Bearer(issuer, map[string]any{"sub": id})); got.StatusCode != 429 {
		t.Errorf("the same user with iss has another quota: %d", got.StatusCode)
	}
	for claim, values := range map[string][]any{
		"iss": {"", "other", 1, json.RawMessage("null")}, "sub": {1.5, true}, "exp": {nil, 1, "soon"}, "aud": {nil, "other", 1, []int{1}}, "nbf": {9e9, "now"},
	} {
		for _, value := range values {
			f.Get("/r", gatewaytest.Bearer(issuer, map[string]any{claim: value})).WantProblem(t, 401, "token_invalid")
			recent, err := f.Gateway.Tail(tail.Request{Limit: tail.MaxLimit})
			gatewaytest.MustSucceed(t, err)
			if cause := recent.Requests[len(recent.Requests)-1].Cause; !strings.HasPrefix(cause, "claim "+claim) {
				t.Errorf("%s=%v: the cause is %q", claim, value, cause)
			}
		}
	}
}

func TestKeySetInSharedKeys(t *testing.T) {
	f, _ := gatewaytest.StartIssuer(t, "")
	f.Put("gateway/secrets/k", fmt.Sprintf(`{"value":%q}`, `{"keys":[{"kty":"oct","k":"MDEyMzQ1Njc4OQ"}]}`))
	f.Put("gateway/config/auth", `{"providers":{"app":{"sharedKeys":["secret:k"],"audience":"shop","allowMissingIssuer":true}}}`)
	if got := strings.Join(f.Lint(), "\n"); !strings.Contains(got, "key set") {
		t.Errorf("no notice in %q", got)
	}
}
