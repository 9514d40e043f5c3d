package access_test

import (
	"fmt"
	"net/http"
	"testing"

	"grapevine/gateway/auth/jwtauth/jwttest"
	"grapevine/gateway/gatewaytest"
)

func TestCallersOfDifferentOriginsHaveTheirOwnLimits(t *testing.T) {
	for _, scope := range []string{"node", "cluster"} {
		t.Run(scope, func(t *testing.T) {
			f, main := gatewaytest.StartIssuer(t, "")
			other := jwttest.New("https://other.test")
			f.Put("gateway/jwks/other", other.Document())
			f.Put("gateway/config/auth", `{"providers":{"main":{"authority":"https://issuer.test","audience":"shop","issuers":["https://second.test"]},"other":{"authority":"https://other.test","audience":"shop"}}}`)
			f.Put("gateway/consumers/1001", `{"keys":["`+gatewaytest.KeyHash("k")+`"]}`)
			f.Put("gateway/policies/p", `{"limit":1,"window":"24h","by":"caller","scope":"`+scope+`"}`)
			service := func() string {
				url := gatewaytest.Serve(t, func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("User", "1001") })
				return `"forwardAuth":{"principalHeader":"User","url":"` + url + `"}`
			}
			user := map[string]any{"sub": "1001"}
			for i, c := range []struct{ auth, field string }{
				{`"requireAuth":true`, gatewaytest.Bearer(main, user)},
				{`"requireAuth":true`, gatewaytest.Bearer(main, map[string]any{"sub": "1001", "iss": "https://second.test"})},
				{`"auth":{"provider":"other"}`, gatewaytest.Bearer(other, user)},
				{`"credentials":{"apiKey":{}}`, "X-API-Key: k"},
				{service(), "Accept: */*"},
				{service(), "Accept: */*"},
			} {
				for _, want := range []int{200, 429} { // on two routes, which share the caller's count
					path := fmt.Sprintf("/r%d-%d", i, want)
					f.Put("gateway/routes"+path, `{"path":"`+path+`","respond":{},"limits":{"rate":"p"},`+c.auth+`}`)
					if got := f.Get(path, c.field).StatusCode; got != want {
						t.Errorf("caller %d with %s: got %d, want %d", i, c.auth, got, want)
					}
				}
			}
		})
	}
}

func TestCachedVariantsOfACallerIncludeItsOrigin(t *testing.T) {
	f, issuer := gatewaytest.StartIssuer(t, "")
	f.Put("gateway/config/auth", gatewaytest.Provider(""))
	f.Put("gateway/consumers/1001", `{"keys":["`+gatewaytest.KeyHash("k")+`"]}`)
	url := gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Cache-Control", "s-maxage=600")
		w.Header().Set("Vary", "X-User-Id")
		fmt.Fprint(w, r.Header.Get("Authorization") != "")
	})
	f.Put("gateway/routes/r", `{"path":"/r","backends":["`+url+`"],"cache":"on","credentials":{"apiKey":{}},"auth":{"mode":"optional"}}`)
	user := f.Get("/r", "X-API-Key: k", gatewaytest.Bearer(issuer, map[string]any{"sub": "1001"})).Body
	if consumer := f.Get("/r", "X-API-Key: k").Body; user != "true" || consumer != "false" {
		t.Errorf("the user got %q and the consumer %q, want true and false", user, consumer)
	}
}
