package access_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"grapevine/gateway"
	"grapevine/gateway/exchange"
	"grapevine/gateway/gatewaytest"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/kv"
)

func TestSecretInHeader(t *testing.T) {
	afterwards := make(chan string, 10)
	f := gatewaytest.StartWithSecret(t, "", func(g *gateway.Gateway) {
		g.Use(func(next exchange.Handler) exchange.Handler {
			return exchange.HandlerFunc(func(x *exchange.Exchange) {
				next.Serve(x)
				afterwards <- string(x.Request.Fields.Get("Authorization"))
			})
		})
	})
	f.Put("gateway/routes/r", `{"path":"/r","backends":["`+gatewaytest.Backend(t, "a")+`"],`+gatewaytest.WithSecret+`}`)
	got := f.Get("/r", "X-Key: secret:API", "X-Other: secret:api").Seen(t).Header
	if got.Get("Authorization") != "Bearer hunter2" || !slices.Equal(got["X-Key"], []string{"secret:API", "hunter2"}) || got.Get("X-Other") != "secret:api" {
		t.Errorf("the backend received %v", got)
	}
	if value := <-afterwards; value != "Bearer secret:api" {
		t.Errorf("after forwarding, the request has %q", value)
	}
	e, err := f.Gateway.Table().Explain(gateway.Question{URL: "/r"})
	if text, _ := json.Marshal(e); err != nil || strings.Contains(string(text), "hunter2") || !strings.Contains(string(text), "Bearer secret:api") {
		t.Errorf("explanation: %s, %v", text, err)
	}
	f.Ask("TRACE", "/r").WantProblem(t, 501, "method_not_supported")

	f.Put("gateway/secrets/api", `{"value":"rotated"}`)
	if value := f.Get("/r").Seen(t).Header.Get("Authorization"); value != "Bearer rotated" {
		t.Errorf("after the rotation: %q", value)
	}
}

func TestUnusableSecretInHeader(t *testing.T) {
	f := gatewaytest.StartWithSecret(t, "")
	to := gatewaytest.Backend(t, "a")
	f.Put("gateway/routes/r", `{"path":"/r","backends":["`+to+`"],`+gatewaytest.WithSecret+`}`)
	for want, op := range map[string]kv.Op{
		"there is no key gateway/secrets/api":  kv.Delete("gateway/secrets/api"),
		"gateway/secrets/api has a line break": kv.Put("gateway/secrets/api", []byte(`{"value":"hunter2\r\nX-Admin: 1"}`)),
		"gateway/secrets/api is empty":         kv.Put("gateway/secrets/api", []byte(`{"value":" "}`)),
		"gateway/secrets/api is too long":      kv.Put("gateway/secrets/api", []byte(`{"value":"`+strings.Repeat("hunter2", 3000)+`"}`)),
	} {
		if err := f.Check(op); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("got %v, want %q", err, want)
		}
		f.Txn(op)
		f.Get("/r").WantProblem(t, 503, "route_quarantined")
		f.Put("gateway/secrets/api", `{"value":"hunter2"}`)
		f.Get("/r").Seen(t)
	}

	f.Put("gateway/routes/s", gatewaytest.Route("/s", to))
	f.Put("gateway/routes/s", `{"path":"/s","backends":["`+to+`"],"transforms":{"request":{"set":{"X-Key":"secret:none"}}}}`)
	f.Get("/s").WantProblem(t, 503, "route_quarantined") // the version without the secret is not served
}

func TestSecretInHeaderOfMirror(t *testing.T) {
	f, copies := gatewaytest.StartWithSecret(t, ""), make(chan http.Header, 1)
	f.Put("gateway/secrets/copy", `{"value":"for copies"}`)
	f.Put("gateway/clusters/m", `{"destinations":{"a":"`+gatewaytest.Serve(t, func(_ http.ResponseWriter, r *http.Request) { copies <- r.Header })+`"}}`)
	f.Put("gateway/routes/r", `{"path":"/r","backends":["`+gatewaytest.Backend(t, "a")+`"],`+gatewaytest.WithSecret+
		`,"mirror":{"cluster":"m","percent":100,"headers":{"set":{"X-Key":"secret:copy"}}}}`)
	if value := f.Get("/r").Seen(t).Header.Get("X-Key"); value != "hunter2" {
		t.Errorf("the backend received %q", value)
	}
	if got := <-copies; got.Get("X-Key") != "for copies" || got.Get("Authorization") != "Bearer hunter2" {
		t.Errorf("the mirror received %v", got)
	}
}

func TestSecretIsSentOnlyToListedInstances(t *testing.T) {
	f := gatewaytest.StartWithSecret(t, `clusters: {shop: {destinations: {a: "`+gatewaytest.Backend(t, "file")+`"}}}`)
	f.Put("gateway/routes/r", `{"path":"/r","cluster":"shop",`+gatewaytest.WithSecret+`}`)
	f.Get("/r").Seen(t)
	gatewaytest.AnnounceTo(t, f).Announce("shop/a", "/shop", gatewaytest.Backend(t, "announced"))
	f.Get("/r").WantProblem(t, 503, "route_quarantined")
	if got := f.Get("/shop").Seen(t).Header; got.Get("Authorization") != "" {
		t.Errorf("the announced route sends %v", got)
	}
	f.Put("gateway/clusters/shop", `{"allowSecrets":["secret:api"]}`)
	if got := f.Get("/r").Seen(t); got.Backend != "announced" || got.Header.Get("X-Key") != "hunter2" {
		t.Errorf("got %+v", got)
	}
}

func TestSecretIsSentOnlyToListedTenantClusters(t *testing.T) {
	f, own := gatewaytest.StartWithSecret(t, ""), `"destinations":{"a":"`+gatewaytest.Backend(t, "acme")+`"}`
	f.Put("gateway/config/tenancy", `{"resolvers":["path"]}`)
	f.Put("gateway/clusters/shop", `{"destinations":{"a":"`+gatewaytest.Backend(t, "shared")+`"}}`)
	f.Put("gateway/clusters/acme", `{`+own+`}`)
	f.Put("gateway/tenants/acme", `{"clusters":{"shop":"acme"}}`)
	f.Put("gateway/routes/r", `{"path":"/r","cluster":"shop",`+gatewaytest.WithSecret+`}`)
	f.Get("/t/acme/r").WantProblem(t, 503, "route_quarantined")
	f.Put("gateway/clusters/acme", `{"allowSecrets":["secret:api"],`+own+`}`)
	if got := f.Get("/t/acme/r").Seen(t); got.Backend != "acme" || got.Header.Get("X-Key") != "hunter2" {
		t.Errorf("got %+v", got)
	}
}

// A writer must not prepare a cluster while it hides the route of a file that sends a secret there.
func TestClusterOfHiddenRouteWithSecretIsAnOwnershipViolation(t *testing.T) {
	f := gatewaytest.StartWithSecret(t, `{"secrets":{"api":"x"},"routes":{"r":{"path":"/r","backends":["http://127.0.0.1:1"],`+gatewaytest.WithSecret+`}}}`)
	f.Put("gateway/routes/r", `{"path":"/r","respond":{}}`)
	view := f.Store.View()
	commit, _, err := view.Resolve(kv.Txn{Then: []kv.Op{kv.Put("gateway/clusters/r", []byte(`{"destinations":{"a":"http://127.0.0.1:2"}}`))}})
	gatewaytest.MustSucceed(t, err)
	candidate, err := view.Apply(commit)
	gatewaytest.MustSucceed(t, err)
	faults, err := f.Gateway.OwnershipViolations(view, candidate, plan.Writer{Owns: func(key string) bool { return !strings.Contains(key, "/secrets/") }})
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
	}
	for _, value := range []string{
		fmt.Sprintf(forwards, "response", "X-A", "secret:a"), fmt.Sprintf(forwards, "query", "key", "secret:a"), fmt.Sprintf(forwards, "request", "X-A", "secret: a"),
		`{"path":"/r","respond":{"headers":{"X-A":"secret:a"}}}`, `{"path":"/r","cluster":"c","securityHeaders":{"headers":{"X-A":"secret:a"}}}`,
	} {
		d, err := spec.Decode(key, []byte(value), spec.FormJSON)
		if err != nil || len(d.Notices) != 1 || !strings.Contains(d.Notices[0].Problem, "is sent as it is written") || spec.NameUses(d.Value, spec.RefersToSecret) != nil {
			t.Errorf("%s: %v, %v", value, d.Notices, err)
		}
	}
}
