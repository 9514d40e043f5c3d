package gateway_test

import (
	"fmt"
	"net/http"
	"testing"

	"grapevine/gateway/tokens/jwttest"
)

func TestCallersOfDifferentOriginsHaveTheirOwnLimits(t *testing.T) {
	for _, scope := range []string{"node", "cluster"} {
		t.Run(scope, func(t *testing.T) {
			f, main := startIssuer(t, "")
			other := jwttest.New("https://other.test")
			f.put("gateway/jwks/other", other.Document())
			f.put("gateway/config/auth", `{"providers":{"main":{"authority":"https://issuer.test","issuers":["https://second.test"]},"other":{"authority":"https://other.test"}}}`)
			f.put("gateway/consumers/1001", `{"keys":["`+keyHash("k")+`"]}`)
			f.put("gateway/policies/p", `{"limit":1,"window":"24h","by":"caller","scope":"`+scope+`"}`)
			service := func() string {
				url := serve(t, func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("User", "1001") })
				return `"forwardAuth":{"principalHeader":"User","url":"` + url + `"}`
			}
			user := map[string]any{"sub": "1001"}
			for i, c := range []struct{ auth, field string }{
				{`"requireAuth":true`, bearer(main, user)},
				{`"requireAuth":true`, bearer(main, map[string]any{"sub": "1001", "iss": "https://second.test"})},
				{`"auth":{"provider":"other"}`, bearer(other, user)},
				{`"credentials":{"apiKey":{}}`, "X-API-Key: k"},
				{service(), "Accept: */*"},
				{service(), "Accept: */*"},
			} {
				for _, want := range []int{200, 429} { // on two routes, which share the caller's count
					path := fmt.Sprintf("/r%d-%d", i, want)
					f.put("gateway/routes"+path, `{"path":"`+path+`","respond":{},"limits":{"rate":"p"},`+c.auth+`}`)
					if got := f.get(path, c.field).StatusCode; got != want {
						t.Errorf("caller %d with %s: got %d, want %d", i, c.auth, got, want)
					}
				}
			}
		})
	}
}

func TestCachedVariantsOfACallerIncludeItsOrigin(t *testing.T) {
	f, issuer := startIssuer(t, "")
	f.put("gateway/config/auth", provider(""))
	f.put("gateway/consumers/1001", `{"keys":["`+keyHash("k")+`"]}`)
	url := serve(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Cache-Control", "s-maxage=600")
		w.Header().Set("Vary", "X-User-Id")
		fmt.Fprint(w, r.Header.Get("Authorization") != "")
	})
	f.put("gateway/routes/r", `{"path":"/r","backends":["`+url+`"],"cache":"on","credentials":{"apiKey":{}},"auth":{"mode":"optional"}}`)
	user := f.get("/r", "X-API-Key: k", bearer(issuer, map[string]any{"sub": "1001"})).body
	if consumer := f.get("/r", "X-API-Key: k").body; user != "true" || consumer != "false" {
		t.Errorf("the user got %q and the consumer %q, want true and false", user, consumer)
	}
}
