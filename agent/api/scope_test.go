package api_test

import (
	"strings"
	"testing"

	"grapevine/agent/api"
)

func TestTokenForSomeKeysRefersOnlyToItsSecrets(t *testing.T) {
	first, n, _ := twoNodes(t)
	const (
		create  = `{"name":"ci","role":"write","prefixes":["gateway/config/","gateway/clusters/","gateway/secrets/own"]}`
		tracing = "/v1/kv/gateway/config/tracing"
		foreign = `{"endpoint":"http://collector.test","headers":{"X-A":"secret:Signing"}}`
		own     = `{"endpoint":"http://collector.test","headers":{"X-A":"secret:own"}}`
		put     = `[{"put":{"key":"gateway/config/tracing","value":` + foreign + `}}]`
	)
	token, elsewhere := n.token(create), first.token(create)
	for _, name := range []string{"signing", "own"} {
		want[api.Written](t, n.socket.do("PUT", "/v1/kv/gateway/secrets/"+name, `"a secret"`), 201)
	}
	earlier := want[api.Written](t, n.socket.do("PUT", tracing, foreign), 201).Rev
	want[api.Written](t, n.socket.do("PATCH", tracing, `{"endpoint":"http://operator.test"}`), 200)
	before := n.store.View().Rev()

	for _, row := range []struct{ method, path, body string }{
		{"PUT", tracing, foreign},
		{"PUT", tracing + "?dryRun=1", foreign},
		{"PATCH", tracing, `{"endpoint":"http://collector.test"}`},
		{"POST", "/v1/txn", `{"then":` + put + `}`},
		{"POST", "/v1/txn", `{"compare":[{"key":"gateway/config/tracing","target":"absent"}],"else":` + put + `}`},
		{"POST", "/v1/validate", `{"values":{"gateway/config/tracing":` + foreign + `}}`},
		{"POST", "/v1/rollback?prefix=gateway/config/&to=" + earlier, `{}`},
		{"PUT", "/v1/kv/gateway/config/events", `{"webhooks":{"a":{"url":"secret:signing"}}}`},
		{"PUT", "/v1/kv/gateway/config/identity", `{"signed":{"key":"secret:signing"}}`},
		{"PUT", "/v1/kv/gateway/clusters/c", `{"tls":{"cert":"certs:signing"}}`},
	} {
		if r := n.tcp.do(row.method, row.path, row.body, token); r.status != 403 || !strings.Contains(r.body, "/signing") {
			t.Errorf("%s %s: %d, want 403 with the secret's key: %s", row.method, row.path, r.status, r.body)
		}
	}
	problem(t, first.tcp.do("PUT", tracing+"?node=edge-2", foreign, elsewhere, "Grapevine-Prefixes: gateway/"), 403, "denied")
	if now := n.store.View().Rev(); now != before {
		t.Errorf("the revision has changed from %s to %s", before, now)
	}

	want[api.Written](t, n.tcp.do("PUT", tracing, own, token), 200)
	want[api.Written](t, first.tcp.do("PUT", tracing+"?node=edge-2", own, elsewhere), 200)
}

func TestTokenForSomeKeysCannotDivertSecretsInHeaders(t *testing.T) {
	t.Parallel()
	_, n, _ := twoNodes(t)
	token := n.token(`{"name":"ci","role":"write","prefixes":["gateway/routes/","gateway/clusters/","gateway/secrets/own"]}`)
	const cluster, other = `{"destinations":{"a":"http://127.0.0.1:1"}}`, `{"destinations":{"a":"http://127.0.0.1:2"}}`
	sending := func(id, secret string) string {
		return `{"path":"/` + id + `","cluster":"` + id + `","transforms":{"request":{"set":{"Authorization":"Bearer secret:` + secret + `"}}}}`
	}
	for _, name := range []string{"signing", "own"} {
		want[api.Written](t, n.socket.do("PUT", "/v1/kv/gateway/secrets/"+name, `"a secret"`), 201)
		want[api.Written](t, n.socket.do("PUT", "/v1/kv/gateway/clusters/"+name, cluster), 201)
		want[api.Written](t, n.socket.do("PUT", "/v1/kv/gateway/routes/"+name, sending(name, name)), 201)
	}
	for _, row := range []struct{ method, path, body string }{
		{"PUT", "routes/own", sending("own", "signing")},
		{"PATCH", "routes/signing", `{"cluster":"own"}`},
		{"PATCH", "routes/own", `{"mirror":{"cluster":"own","percent":1,"headers":{"append":{"X-A":"secret:signing"}}}}`},
		{"PATCH", "routes/own", `{"mirror":{"cluster":"signing","percent":1},"transforms":{"request":{"append":{"X-A":"a=secret:own, b=secret:signing"}}}}`},
		{"PUT", "clusters/signing", other},
		{"DELETE", "clusters/signing", ""},
		{"PATCH", "clusters/own", `{"allowSecrets":["secret:signing"]}`},
	} {
		if r := n.tcp.do(row.method, "/v1/kv/gateway/"+row.path, row.body, token); r.status != 403 || !strings.Contains(r.body, "secrets/signing") {
			t.Errorf("%s %s: %d, want 403 with the secret's key: %s", row.method, row.path, r.status, r.body)
		}
	}
	want[api.Written](t, n.tcp.do("PUT", "/v1/kv/gateway/clusters/own", other, token), 200)
	want[api.Written](t, n.tcp.do("PATCH", "/v1/kv/gateway/routes/own", `{"order":1}`, token), 200)
}

func TestTokenForSomeKeysCannotDiscover(t *testing.T) {
	t.Parallel()
	_, n, _ := twoNodes(t)
	token := n.token(`{"name":"ci","role":"write","prefixes":["gateway/clusters/"]}`)
	const value = `{"discover":{"consul":{"service":"shop"}}}`
	want[api.Written](t, n.socket.do("PUT", "/v1/kv/gateway/clusters/shop", value), 201)
	for _, row := range []struct{ method, path, body string }{
		{"PUT", "/v1/kv/gateway/clusters/new", value},
		{"PATCH", "/v1/kv/gateway/clusters/shop", `{"discover":{"consul":{"service":"vault"}}}`},
		{"POST", "/v1/txn", `{"then":[{"put":{"key":"gateway/clusters/new","value":` + value + `}}]}`},
	} {
		if r := n.tcp.do(row.method, row.path, row.body, token); r.status != 403 || !strings.Contains(r.body, "field discover") {
			t.Errorf("%s %s: %d, want 403 with the field: %s", row.method, row.path, r.status, r.body)
		}
	}
}
