package agenttest_test

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"grapevine/agent/agenttest"
	"grapevine/gateway/auth/jwtauth/jwttest"
)

func TestTokensWithoutDiscovery(t *testing.T) {
	nodes, issuer := agenttest.Start(t, 2), jwttest.New("shop")
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.Write(issuer.KeySet()) }))
	defer server.Close()
	set := func(key string, value object) { nodes[0].Set("gateway/"+key, encode(value), "all") }
	provider := func(field string, value any, more ...any) object {
		p := object{"issuers": []string{"shop"}, "requireHttpsMetadata": false, field: value}
		if more != nil {
			p[more[0].(string)] = more[1]
		}
		return object{"providers": object{"main": p}}
	}
	want := func(status int, token string) {
		t.Helper()
		for _, n := range nodes {
			r, _ := http.NewRequest("GET", "http://"+n.Addresses()["http"], nil)
			r.Header.Set("Authorization", "Bearer "+token)
			response, err := server.Client().Do(r)
			if err != nil {
				t.Fatal(err)
			}
			response.Body.Close()
			if response.StatusCode != status {
				t.Errorf("%s: got %d, want %d", n.Config.Node, response.StatusCode, status)
			}
		}
	}
	signed := func(key, iss string) string {
		text := base64.RawURLEncoding.EncodeToString
		body := text([]byte(`{"alg":"HS256","kid":"any"}`)) + "." + text([]byte(encode(object{"iss": iss, "exp": 9999999999})))
		sum := hmac.New(sha256.New, []byte(key))
		sum.Write([]byte(body))
		return body + "." + text(sum.Sum(nil))
	}
	first, second := strings.Repeat("a", 32), strings.Repeat("b", 32)
	public, shared := []string{"secret:public"}, []string{"secret:shared"}
	set("secrets/public", object{"value": string(issuer.KeySet())})
	set("secrets/shared", object{"value": first + "\n"})
	set("secrets/twin", object{"value": second})

	for _, auth := range []object{provider("keysUrl", server.URL+"/keys?a=b"), provider("keys", public)} {
		set("config/auth", auth)
		set("routes/r", object{"path": "/", "respond": object{}, "requireAuth": true})
		want(200, issuer.Token(nil))
		want(401, issuer.Token(object{"iss": "other"}))
		want(401, signed(string(issuer.KeySet()), "shop"))
	}
	want(401, jwttest.New("shop").Token(nil))
	set("config/auth", provider("sharedKeys", shared))
	want(200, signed(first, "shop"))
	want(401, signed(first, "other"))
	want(401, issuer.Token(nil))
	set("secrets/shared", object{"value": second})
	want(401, signed(first, "shop"))
	want(200, signed(second, "shop"))

	for _, c := range []struct {
		key     string
		value   object
		problem string
	}{
		{"secrets/shared", object{"value": "short"}, "at least 32"},
		{"config/identity", object{"signed": object{"key": "secret:twin"}}, "must differ"},
		{"config/auth", provider("sharedKeys", public), "pair of keys"},
		{"config/auth", provider("keys", shared), "must be public keys"},
		{"config/auth", provider("keys", []string{"secret:none"}), "there is no key"},
		{"config/auth", provider("keys", public, "sharedKeys", shared), "combined"},
		{"config/auth", provider("keys", public, "algorithms", []string{"HS256"}), "fit the keys"},
		{"config/auth", provider("keys", public, "issuers", nil), "is missing"},
		{"config/auth", provider("keys", public, "metadataUrl", server.URL), "needs discovery"},
		{"config/auth", provider("keysUrl", server.URL, "requireHttpsMetadata", true), "must be https"},
		{"routes/r", object{"path": "/", "respond": object{}, "auth": object{"resourceMetadata": true}}, "with an authority"},
	} {
		if _, err := nodes[0].Call("PUT", "/v1/kv/gateway/"+c.key, c.value, nil); !strings.Contains(fmt.Sprint(err), c.problem) {
			t.Errorf("%s: got %v, want %q", encode(c.value), err, c.problem)
		}
	}
}
