package access_test

import (
	"io"
	"net/http"
	"net/netip"
	"strconv"
	"strings"
	"testing"
	"time"

	"grapevine/gateway"
	"grapevine/gateway/gatewaytest"
	"grapevine/kv"
)

func TestRateLimitOfRoutes(t *testing.T) {
	f := gatewaytest.Start(t, "")
	f.Put("gateway/policies/search", `{"limit":2,"window":"1h","by":"header:X-User"}`)
	f.Put("gateway/policies/callers", `{"limit":1,"window":"1h","by":"caller"}`)
	f.Put("gateway/routes/a", `{"path":"/a/{**rest}","respond":{},"limits":{"rate":"search"}}`)
	f.Put("gateway/routes/b", `{"path":"/b","respond":{},"limits":{"rate":"Search"}}`)
	f.Put("gateway/routes/known", `{"path":"/known","respond":{},"credentials":{"apiKey":{}},"limits":{"rate":"callers"}}`)
	f.Put("gateway/routes/found", `{"path":"/.well-known/{**rest}","respond":{},"limits":{"rate":"search"}}`)
	f.Put("gateway/consumers/one", `{"keys":["`+gatewaytest.KeyHash("1")+`"]}`)
	f.Put("gateway/consumers/two", `{"keys":["`+gatewaytest.KeyHash("2")+`"]}`)

	if e := f.Explain("/a/b"); e.Status != 200 {
		t.Errorf("explained as %+v", e)
	}
	for i, request := range []struct {
		path, header string
		status       int
	}{
		{"/a/1", "X-User: ada", 200},
		{"/b", "X-User: ada", 200}, // routes with the same policy share the limit
		{"/a/2", "X-User: ada", 429},
		{"/a/2", "X-User: bob", 200},
		{"/b", "X-User: ada", 429},
		{"/.well-known/x", "X-User: ada", 200},
		{"/known", "X-API-Key: 1", 200},
		{"/known", "X-API-Key: 1", 429},
		{"/known", "X-API-Key: 2", 200},
	} {
		got := f.Get(request.path, request.header)
		if got.StatusCode != request.status {
			t.Errorf("request %d, %v: got %d", i, request, got.StatusCode)
		}
		if got.StatusCode != 429 {
			continue
		}
		if after, err := strconv.Atoi(got.Header.Get("Retry-After")); err != nil || after < 3000 || after > 3600 {
			t.Errorf("Retry-After: %q", got.Header.Get("Retry-After"))
		}
	}
	refused := f.Get("/b", "X-User: ada")
	refused.WantProblem(t, 429, "rate_limited")
	if got := refused.Header.Get("RateLimit-Policy"); got != `"search";q=2;w=3600` {
		t.Errorf("RateLimit-Policy: %s", got)
	}
	f.WantMetric(`grapevine_rate_limited_total{policy="search"}`, 3)

	// Unrelated changes keep the counts, and a higher limit takes effect at once.
	f.Put("gateway/routes/c", `{"path":"/c","respond":{}}`)
	f.Get("/b", "X-User: ada").WantProblem(t, 429, "rate_limited")
	f.Put("gateway/policies/search", `{"limit":9,"window":"1h","by":"header:X-User"}`)
	if got := f.Get("/b", "X-User: ada"); got.StatusCode != 200 {
		t.Errorf("with a higher limit: %d", got.StatusCode)
	}
}

// Explain uses the current state of a rate limit. When the gateway would admit requests again, Explain returns
// status 200 again.
func TestExplainedLimitRecovers(t *testing.T) {
	f := gatewaytest.Start(t, "")
	f.Put("gateway/policies/one", `{"limit":1,"window":"1s","by":"all"}`)
	f.Put("gateway/routes/a", `{"path":"/a","respond":{},"limits":{"rate":"one"}}`)
	if got := f.Get("/a"); got.StatusCode != 200 {
		t.Fatalf("the first request got %d", got.StatusCode)
	}
	for deadline := time.Now().Add(gatewaytest.WaitTimeout); f.Explain("/a").Status != 200; time.Sleep(50 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("explained as %+v", f.Explain("/a"))
		}
	}
}

// If a rate limit counts requests by tenant, but requests have no tenants, Lint returns a notice.
func TestTenantLimitWithoutTenancy(t *testing.T) {
	f := gatewaytest.Start(t, "")
	policy := kv.Put("gateway/policies/fair", []byte(`{"limit":1,"by":"tenant"}`))
	written := f.LintWrite(policy)
	f.Txn(policy)
	if all := f.Gateway.Table().Lint(); len(written) != 1 || len(all) != 1 {
		t.Errorf("without tenancy: %v, %v", written, all)
	}
	f.Put("gateway/config/tenancy", `{"domain":"example.com"}`)
	written = f.LintWrite(kv.Put("gateway/policies/other", policy.Value))
	if all := f.Gateway.Table().Lint(); len(written)+len(all) != 0 {
		t.Errorf("with tenancy: %v, %v", written, all)
	}
}

// A route can't refer to a policy that doesn't exist.
func TestMissingRatePolicy(t *testing.T) {
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/a", `{"path":"/a","respond":{},"limits":{"rate":"gone"}}`)
	f.Get("/a").WantProblem(t, 503, "route_quarantined")
	f.Put("gateway/policies/gone", `{"limit":1}`)
	if got := f.Get("/a"); got.StatusCode != 200 {
		t.Errorf("with the policy: %d", got.StatusCode)
	}
	f.Get("/a").WantProblem(t, 429, "rate_limited")
}

func TestEdgeLimits(t *testing.T) {
	f, h := gatewaytest.Start(t, ""), gatewaytest.NewHeldBackend(t)
	f.Put("gateway/routes/all", `{"path":"/{**rest}","respond":{}}`)
	f.Put("gateway/routes/slow", `{"path":"/slow","backends":["`+h.URL+`"]}`)
	f.Put("gateway/config/edge", `{"permitLimit":3,"window":"1h","exemptExtensions":true,"bypassPathPrefixes":["/hooks"]}`)
	for i, request := range []struct {
		path   string
		status int
	}{
		{"/a", 200},
		{"/b", 200},
		{"/hooks", 200},
		{"/Hooks/1?x", 200},
		{"/logo.svg?v=1", 200},
		{"/.well-known/x", 200},
		{"/health", 200},
		{"/hooksx", 200},
		{"/c", 429},
		{"/unknown.d/", 429},
		{"/hooks", 200},
		{"/hooks/a%20b", 200},
		// These lead to other paths.
		{"/.well-known/../c", 429},
		{"/hooks/%2E%2e/c", 429},
		{"/hooks/x/..%2f../c", 429},
	} {
		if got := f.Get(request.path); got.StatusCode != request.status {
			t.Errorf("request %d to %s: got %d, want %d", i, request.path, got.StatusCode, request.status)
		}
	}
	f.WantMetric(`grapevine_rate_limited_total{policy="edge"}`, 5)

	f.Put("gateway/config/edge", `{"globalConcurrencyLimit":1}`)
	waiting := f.Occupy(h, "/slow")
	f.Get("/a").WantProblem(t, 503, "overloaded")
	h.Release <- struct{}{}
	if status := <-waiting; status != 200 {
		t.Errorf("the request in flight got %d", status)
	}
	f.Put("gateway/config/edge", `{"profile":"ui","enabled":false}`)
	if got := f.Get("/a"); got.StatusCode != 200 {
		t.Errorf("disabled: %d", got.StatusCode)
	}
}

func TestEdgeLimitsAreExplained(t *testing.T) {
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/a", `{"path":"/a","respond":{}}`)
	if e := f.Explain("/a"); e.Steps[0].Name == "limits of all routes" {
		t.Errorf("without limits, the steps are %+v", e.Steps)
	}
	f.Put("gateway/config/edge", `{"permitLimit":1,"window":"1h","globalConcurrencyLimit":1}`)
	ask := func(client string) gateway.Explanation {
		t.Helper()
		q := gateway.Question{URL: "/a"}
		if client != "" {
			q.Client = netip.MustParseAddr(client)
		}
		e, err := f.Gateway.Table().Explain(q)
		if err != nil {
			t.Fatal(err)
		}
		if len(e.Steps) == 0 || e.Steps[0].Name != "limits of all routes" {
			t.Fatalf("the steps are %+v", e.Steps)
		}
		return e
	}
	for range 3 { // Explain does not count requests
		if e := ask("127.0.0.1"); e.Status != 200 || e.Route != "a" || !strings.HasPrefix(e.Steps[0].Note, "0 more now") || len(e.Steps) < 2 {
			t.Errorf("before the first request: %+v", e)
		}
	}
	if got := f.Get("/a"); got.StatusCode != 200 {
		t.Fatalf("the first request got %d", got.StatusCode)
	}
	f.Get("/a").WantProblem(t, 429, "rate_limited")
	if e := ask("127.0.0.1"); e.Status != 429 || e.Code != "rate_limited" || e.AnsweredBy != "limits" || e.Route != "" || !e.Steps[0].Refuses || e.Candidates[0].State != "failed" {
		t.Errorf("above the limit: %+v", e)
	}
	if e := ask("127.0.0.2"); e.Status != 200 {
		t.Errorf("another client: %+v", e)
	}
	if e := ask(""); e.Status != 200 || !strings.Contains(e.Steps[0].Note, "limits for each client are not included") {
		t.Errorf("without a client: %+v", e)
	}
	if e := f.Explain("/ready"); e.Status != 200 || len(e.Steps) != 0 {
		t.Errorf("a probe: %+v", e)
	}
	f.WantMetric(`grapevine_rate_limited_total{policy="edge"}`, 1)
}

// A policy of the file applies while no key has its name.
func TestPolicyInFile(t *testing.T) {
	f := gatewaytest.Start(t, "policies: {few: {limit: 1, window: 24h}}\nroutes: {r: {path: /r, limits: {rate: few}, respond: {body: hello}}}\n")
	expect := func(status int) {
		t.Helper()
		if a := f.Get("/r"); a.StatusCode != status {
			t.Errorf("got %d, want %d", a.StatusCode, status)
		}
	}
	expect(200)
	expect(429)
	f.Put("gateway/policies/few", `{"limit":100,"window":"24h"}`)
	expect(200)
}

// With scope=cluster, counts outlive changes of the limit, and responses say when the window ends.
func TestLimitOfCallersOnAllNodes(t *testing.T) {
	t.Parallel()
	f := gatewaytest.Start(t, "")
	policy := func(fields string) string { return `{"window":"24h","scope":"cluster",` + fields + `}` }
	want := func(key string, status int) gatewaytest.Answer {
		t.Helper()
		a := f.Get("/r", "X-Key: "+key)
		if a.StatusCode != status {
			t.Errorf("caller %q: got %d, want %d", key, a.StatusCode, status)
		}
		return a
	}
	f.Put("gateway/policies/plan", policy(`"limit":1,"by":"header:X-Key"`))
	f.Put("gateway/routes/r", `{"path":"/r","respond":{},"limits":{"rate":"plan"}}`)
	want("a", 200)
	want("b", 200)
	want("", 200)
	want("", 429)
	if seconds, _ := strconv.Atoi(want("a", 429).Header.Get("Retry-After")); seconds < 80000 || seconds > 86400 {
		t.Errorf("Retry-After: %d", seconds)
	}
	f.Put("gateway/policies/plan", policy(`"limit":2,"by":"header:x-key"`))
	for range 2 {
		if e := f.ExplainRequest("GET /r\nX-Key: a"); e.Steps[1].Note != "0 more now; the limit plan is 2 requests in 24h on all nodes together" || e.Status != 200 {
			t.Errorf("explained: %d, %+v", e.Status, e.Steps)
		}
	}
	want("a", 200)
	want("a", 429)
	f.Put("gateway/policies/plan", policy(`"limit":1,"by":"caller"`))
	want("a", 200)
	want("b", 429)

	err := f.Check(kv.Put("gateway/policies/plan", []byte(policy(`"limit":5,"burst":2`))))
	if err == nil || !strings.Contains(err.Error(), "burst") || !strings.Contains(err.Error(), "remove it") {
		t.Errorf("with burst: %v", err)
	}
}

// The limit applies to bypassed paths and to bodies of unknown length, and a route can't raise it.
func TestBodyLimitOfAllRoutes(t *testing.T) {
	t.Parallel()
	f := gatewaytest.Start(t, "")
	address := gatewaytest.Serve(t, func(_ http.ResponseWriter, r *http.Request) { io.Copy(io.Discard, r.Body) })
	f.Put("gateway/config/edge", `{"maxBodyBytes":"4B","bypassPathPrefixes":["/free"]}`)
	f.Put("gateway/routes/r", `{"path":"/{**rest}","backends":["`+address+`"],"limits":{"maxBodyBytes":"1MB"}}`)
	for _, path := range []string{"/a", "/free", "/.well-known/a"} {
		head := "POST " + path + " HTTP/1.1\nHost: a\n"
		f.Raw(head+"Content-Length: 5\n\n12345").WantProblem(t, 413, "body_too_large")
		f.Raw(head+"Transfer-Encoding: chunked\n\n5\n12345\n0\n\n").WantProblem(t, 413, "body_too_large")
		if got := f.Raw(head + "Transfer-Encoding: chunked\n\n4\n1234\n0\n\n"); got.StatusCode != 200 {
			t.Errorf("%s: a body at the limit got %d", path, got.StatusCode)
		}
	}
	if found := strings.Join(f.Lint(), "\n"); !strings.Contains(found, "raise maxBodyBytes") {
		t.Errorf("the route's own limit is not reported: %s", found)
	}
}
