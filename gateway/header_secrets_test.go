package gateway_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"grapevine/gateway"
	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
	"grapevine/kv"
)

const withSecret = `"transforms":{"request":{"set":{"Authorization":"Bearer secret:api"},"append":{"X-Key":"secret:API"}}}`

// startWithSecret starts a gateway with the secret api.
func startWithSecret(t *testing.T, static string, use ...func(*gateway.Gateway)) *fixture {
	f := startWith(t, newStore(t), gateway.Options{Static: parse(t, static), Secrets: plainSecrets{}}, use...)
	f.put("gateway/secrets/api", `{"value":"hunter2\n"}`)
	return f
}

func TestSecretInHeader(t *testing.T) {
	afterwards := make(chan string, 10)
	f := startWithSecret(t, "", func(g *gateway.Gateway) {
		g.Use(func(next exchange.Handler) exchange.Handler {
			return exchange.HandlerFunc(func(x *exchange.Exchange) {
				next.Serve(x)
				afterwards <- string(x.Request.Fields.Get("Authorization"))
			})
		})
	})
	f.put("gateway/routes/r", `{"path":"/r","backends":["`+backend(t, "a")+`"],`+withSecret+`}`)
	got := f.get("/r", "X-Key: secret:API", "X-Other: secret:api").seen(t).Header
	if got.Get("Authorization") != "Bearer hunter2" || !slices.Equal(got["X-Key"], []string{"secret:API", "hunter2"}) || got.Get("X-Other") != "secret:api" {
		t.Errorf("the backend received %v", got)
	}
	if value := <-afterwards; value != "Bearer secret:api" {
		t.Errorf("after forwarding, the request has %q", value)
	}
	e, err := f.gateway.Table().Explain(gateway.Question{URL: "/r"})
	if text, _ := json.Marshal(e); err != nil || strings.Contains(string(text), "hunter2") || !strings.Contains(string(text), "Bearer secret:api") {
		t.Errorf("explanation: %s, %v", text, err)
	}
	f.ask("TRACE", "/r").wantProblem(t, 501, "method_not_supported")

	f.put("gateway/secrets/api", `{"value":"rotated"}`)
	if value := f.get("/r").seen(t).Header.Get("Authorization"); value != "Bearer rotated" {
		t.Errorf("after the rotation: %q", value)
	}
}

func TestUnusableSecretInHeader(t *testing.T) {
	f := startWithSecret(t, "")
	to := backend(t, "a")
	f.put("gateway/routes/r", `{"path":"/r","backends":["`+to+`"],`+withSecret+`}`)
	for want, op := range map[string]kv.Op{
		"there is no key gateway/secrets/api":  kv.Delete("gateway/secrets/api"),
		"gateway/secrets/api has a line break": kv.Put("gateway/secrets/api", []byte(`{"value":"hunter2\r\nX-Admin: 1"}`)),
		"gateway/secrets/api is empty":         kv.Put("gateway/secrets/api", []byte(`{"value":" "}`)),
		"gateway/secrets/api is too long":      kv.Put("gateway/secrets/api", []byte(`{"value":"`+strings.Repeat("hunter2", 3000)+`"}`)),
	} {
		if err := f.check(op); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("got %v, want %q", err, want)
		}
		f.txn(op)
		f.get("/r").wantProblem(t, 503, "route_quarantined")
		f.put("gateway/secrets/api", `{"value":"hunter2"}`)
		f.get("/r").seen(t)
	}

	f.put("gateway/routes/s", route("/s", to))
	f.put("gateway/routes/s", `{"path":"/s","backends":["`+to+`"],"transforms":{"request":{"set":{"X-Key":"secret:none"}}}}`)
	f.get("/s").wantProblem(t, 503, "route_quarantined") // the version without the secret is not served
}

func TestSecretInHeaderOfMirror(t *testing.T) {
	f, copies := startWithSecret(t, ""), make(chan http.Header, 1)
	f.put("gateway/secrets/copy", `{"value":"for copies"}`)
	f.put("gateway/clusters/m", `{"destinations":{"a":"`+serve(t, func(_ http.ResponseWriter, r *http.Request) { copies <- r.Header })+`"}}`)
	f.put("gateway/routes/r", `{"path":"/r","backends":["`+backend(t, "a")+`"],`+withSecret+
		`,"mirror":{"cluster":"m","percent":100,"headers":{"set":{"X-Key":"secret:copy"}}}}`)
	if value := f.get("/r").seen(t).Header.Get("X-Key"); value != "hunter2" {
		t.Errorf("the backend received %q", value)
	}
	if got := <-copies; got.Get("X-Key") != "for copies" || got.Get("Authorization") != "Bearer hunter2" {
		t.Errorf("the mirror received %v", got)
	}
}

func TestSecretIsSentOnlyToListedInstances(t *testing.T) {
	f := startWithSecret(t, `clusters: {shop: {destinations: {a: "`+backend(t, "file")+`"}}}`)
	f.put("gateway/routes/r", `{"path":"/r","cluster":"shop",`+withSecret+`}`)
	f.get("/r").seen(t)
	announceTo(t, f).announce("shop/a", "/shop", backend(t, "announced"))
	f.get("/r").wantProblem(t, 503, "route_quarantined")
	if got := f.get("/shop").seen(t).Header; got.Get("Authorization") != "" {
		t.Errorf("the announced route sends %v", got)
	}
	f.put("gateway/clusters/shop", `{"allowSecrets":["secret:api"]}`)
	if got := f.get("/r").seen(t); got.Backend != "announced" || got.Header.Get("X-Key") != "hunter2" {
		t.Errorf("got %+v", got)
	}
}

func TestSecretIsSentOnlyToListedTenantClusters(t *testing.T) {
	f, own := startWithSecret(t, ""), `"destinations":{"a":"`+backend(t, "acme")+`"}`
	f.put("gateway/config/tenancy", `{"resolvers":["path"]}`)
	f.put("gateway/clusters/shop", `{"destinations":{"a":"`+backend(t, "shared")+`"}}`)
	f.put("gateway/clusters/acme", `{`+own+`}`)
	f.put("gateway/tenants/acme", `{"clusters":{"shop":"acme"}}`)
	f.put("gateway/routes/r", `{"path":"/r","cluster":"shop",`+withSecret+`}`)
	f.get("/t/acme/r").wantProblem(t, 503, "route_quarantined")
	f.put("gateway/clusters/acme", `{"allowSecrets":["secret:api"],`+own+`}`)
	if got := f.get("/t/acme/r").seen(t); got.Backend != "acme" || got.Header.Get("X-Key") != "hunter2" {
		t.Errorf("got %+v", got)
	}
}

// A writer must not prepare a cluster while it hides the route of a file that sends a secret there.
func TestClusterOfHiddenRouteWithSecretIsAnIntrusion(t *testing.T) {
	f := startWithSecret(t, `{"secrets":{"api":"x"},"routes":{"r":{"path":"/r","backends":["http://127.0.0.1:1"],`+withSecret+`}}}`)
	f.put("gateway/routes/r", `{"path":"/r","respond":{}}`)
	view := f.store.View()
	commit, _, err := view.Resolve(kv.Txn{Then: []kv.Op{kv.Put("gateway/clusters/r", []byte(`{"destinations":{"a":"http://127.0.0.1:2"}}`))}})
	mustSucceed(t, err)
	candidate, err := view.Apply(commit)
	mustSucceed(t, err)
	faults, err := f.gateway.Intrusions(view, candidate, func(key string) bool { return !strings.Contains(key, "/secrets/") })
	if err != nil || len(faults) != 1 || faults[0].Problem != "receives gateway/secrets/api from gateway/routes/r" {
		t.Errorf("got %v, %v", faults, err)
	}
}

func TestReferencesInHeaders(t *testing.T) {
	const key, forwards = "gateway/routes/r", `{"path":"/r","cluster":"c","transforms":{%q:{"set":{%q:%q}}}}`
	for value, want := range map[string]string{
		"secret:a": "<a>", "Bearer secret:a.b": "Bearer <a.b>", `id=secret:a; key="secret:b".`: `id=<a>; key="<b>".`,
		"top-secret:a": "top-secret:a", "a secret: none": "a secret: none",
	} {
		if got := spec.HeaderValue(value).WithSecrets(func(r spec.SecretRef) string { return "<" + string(r[len("secret:"):]) + ">" }); got != want {
			t.Errorf("%s: got %s, want %s", value, got, want)
		}
		parts := spec.NewerParts(key, fmt.Appendf(nil, forwards, "request", "X-A", value))
		if len(parts) != strings.Count(want, "<") || len(parts) > 0 && parts[0].Level != 2 {
			t.Errorf("%s: newer parts %v", value, parts)
		}
	}
	if parts := spec.NewerParts(key, fmt.Appendf(nil, forwards, "request", "Host", "secret:8080")); parts != nil {
		t.Errorf("a host is taken for a secret: %v", parts)
	}
	for _, value := range []string{
		fmt.Sprintf(forwards, "response", "X-A", "secret:a"), fmt.Sprintf(forwards, "query", "key", "secret:a"), fmt.Sprintf(forwards, "request", "X-A", "secret: a"),
		`{"path":"/r","respond":{"headers":{"X-A":"secret:a"}}}`, `{"path":"/r","cluster":"c","securityHeaders":{"headers":{"X-A":"secret:a"}}}`,
	} {
		d, err := spec.Decode(key, []byte(value), spec.FormJSON)
		if err != nil || len(d.Notices) != 1 || !strings.Contains(d.Notices[0].Problem, "is sent as it is written") || spec.SecretUses(d.Value) != nil {
			t.Errorf("%s: %v, %v", value, d.Notices, err)
		}
	}
}
