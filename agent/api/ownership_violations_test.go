package api_test

import (
	"strings"
	"testing"

	"grapevine/agent/api"
)

func TestTokenForSomeKeysCannotShadowARestrictedRoute(t *testing.T) {
	for _, bare := range []bool{false, true} {
		n := startNode(t, func(s *setup) { newTrio().in(s); s.bare = bare })
		token := n.token(`{"name":"team","role":"write","prefixes":["gateway/routes/team"]}`)
		want[api.Written](t, n.socket.do("PUT", "/v1/kv/gateway/routes/pay", `{"path":"/pay/{**r}","respond":{},"credentials":{"apiKey":{}}}`), 201)
		want[api.Written](t, n.tcp.do("PUT", "/v1/kv/gateway/routes/team", `{"path":"/team","respond":{}}`, token), 201)
		const shadow = `{"path":"/pay/{**r}","order":-1,"respond":{}}`
		for _, row := range []struct{ method, path, body string }{
			{"PUT", "/v1/kv/gateway/routes/team", shadow},
			{"PATCH", "/v1/kv/gateway/routes/team", `{"path":"/pay/x"}`},
			{"POST", "/v1/txn", `{"then":[{"put":{"key":"gateway/routes/team","value":` + shadow + `}}]}`},
		} {
			if r := n.tcp.do(row.method, row.path, row.body, token); r.status != 403 || !strings.Contains(r.body, "gateway/routes/pay") {
				t.Errorf("%s %s, without a gateway: %t: got %d, want 403 with the route's key: %s", row.method, row.path, bare, r.status, r.body)
			}
		}
		want[api.Written](t, n.socket.do("PUT", "/v1/kv/gateway/routes/team", shadow), 200)
	}
}
