package gateway_test

import (
	"fmt"
	"testing"

	"grapevine/gateway/gatewaytest"
	"grapevine/gateway/spec"
	"grapevine/kv"
)

// newAnnouncedClient is like NewProxyClient for an announced route. It replaces a route of a file with these fields.
func newAnnouncedClient(b testing.TB, fields string) (ask func()) {
	store, err := kv.Open(kv.Options{})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { store.Close() })
	file, err := spec.ParseFiles(spec.Input{Name: "a.yaml", Data: []byte(`routes: {r: {path: "/r/{**rest}", respond: {}, ` + fields + `}}`)})
	if err != nil {
		b.Fatal(err)
	}
	own, err := store.Own(gatewaytest.OwnNode)
	if err == nil {
		_, err = own.Begin(0)
	}
	if err == nil {
		err = own.Put(gatewaytest.InstanceKey("r/1"), []byte(gatewaytest.Values("/r/{**rest}", gatewaytest.StartFixedBackend(b))))
	}
	if err != nil {
		b.Fatal(err)
	}
	return gatewaytest.NewClientOf(b, store, file)
}

// guardedRoute returns a route that overrides the plain one. It has retries and every limit, and its cluster has a
// breaker.
func guardedRoute(b testing.TB) []kv.Op {
	cluster := fmt.Appendf(nil, `{"destinations":{"a":%q},"resilience":{"circuitBreaker":{}},"maxConcurrent":100,"maxConnections":100}`, gatewaytest.StartFixedBackend(b))
	route := `{"path":"/r/a","cluster":"guarded","retry":{"attempts":2,"on":["connect","reset","503"]},"limits":{"maxConcurrent":100,"maxBodyBytes":"1MB"}}`
	return []kv.Op{kv.Put("gateway/clusters/guarded", cluster), kv.Put("gateway/routes/guarded", []byte(route))}
}

// limitedRoute returns a route with every kind of limit on requests and connections. No limit is reached.
func limitedRoute(b testing.TB) []kv.Op {
	route := `{"path":"/r/a","backends":[%q],"hold":"1s","limits":{"rate":"many","maxConcurrent":100,"maxBodyBytes":"1MB","maxLongLived":100}}`
	return []kv.Op{
		kv.Put("gateway/policies/many", []byte(`{"limit":1000000000,"window":"1s","burst":1000000000}`)),
		kv.Put("gateway/config/edge", []byte(`{"permitLimit":1000000000,"window":"1s","globalConcurrencyLimit":100,"maxMemoryPercent":99,"maxLongLived":100,"maxLongLivedPerClient":100}`)),
		kv.Put("gateway/routes/limited", fmt.Appendf(nil, route, gatewaytest.StartFixedBackend(b))),
	}
}

// manyTenants returns 10,000 tenants. Their names are subdomains. The client's tenant has its own cluster.
func manyTenants(b testing.TB) []kv.Op {
	ops := []kv.Op{
		kv.Put("gateway/config/tenancy", []byte(`{"domain":"example.com"}`)),
		kv.Put("gateway/clusters/own", fmt.Appendf(nil, `{"destinations":{"a":%q}}`, gatewaytest.StartFixedBackend(b))),
		kv.Put("gateway/tenants/www", []byte(`{"clusters":{"r":"own"},"limits":{"maxConcurrent":10}}`)),
	}
	for i := range 9_996 { // the most that fits into one transaction
		ops = append(ops, kv.Put(kv.Key(fmt.Sprint("gateway/tenants/t", i)), fmt.Appendf(nil, `{"hosts":["t%d.test"]}`, i)))
	}
	return ops
}

// manyRequirements returns 1,000 requirements with all kinds of selectors. One selects the client's request, which meets it.
func manyRequirements() []kv.Op {
	ops := []kv.Op{kv.Put("gateway/requirements/r", []byte(`{"clusters":["r"],"exceptPaths":["/hooks/**"],"ipAllowList":["127.0.0.0/8"]}`))}
	selectors := []string{`"clusters":["c%d"]`, `"hosts":["h%d.example.com"]`, `"tenants":["t%d"]`, `"clusters":["r"],"paths":["/r/p%d/**"]`}
	for i := range 999 {
		ops = append(ops, kv.Put(kv.Key(fmt.Sprint("gateway/requirements/q", i)), fmt.Appendf(nil, "{"+selectors[i%4]+`,"listeners":["https"]}`, i)))
	}
	return ops
}

// authenticatedRoute returns a route with forward authentication that overrides the plain one.
func authenticatedRoute(b testing.TB, fields ...string) []kv.Op {
	return []kv.Op{kv.Put("gateway/routes/auth", fmt.Appendf(nil, `{"path":"/r/a","backends":[%q],"forwardAuth":{"url":%q}}`, gatewaytest.StartFixedBackend(b), gatewaytest.StartFixedBackend(b, fields...)))}
}

// mirroredRoute returns a route that copies a percentage of its requests.
func mirroredRoute(b testing.TB, percent int) []kv.Op {
	return []kv.Op{
		kv.Put("gateway/clusters/shadow", fmt.Appendf(nil, `{"destinations":{"a":%q}}`, gatewaytest.StartFixedBackend(b))),
		kv.Put("gateway/routes/mirrored", fmt.Appendf(nil, `{"path":"/r/a","backends":[%q],"mirror":{"cluster":"shadow","percent":%d}}`, gatewaytest.StartFixedBackend(b), percent)),
	}
}

// tracedRequests turns tracing on, and records this percentage of the requests.
func tracedRequests(percent int) []kv.Op {
	return []kv.Op{kv.Put("gateway/config/tracing", fmt.Appendf(nil, `{"endpoint":"http://127.0.0.1:4318","sample":%d}`, percent))}
}

// insideProtectedRoute has a route for the request that gets the checks of another one.
func insideProtectedRoute(b testing.TB) []kv.Op {
	backend := gatewaytest.StartFixedBackend(b)
	return []kv.Op{
		kv.Put("gateway/routes/staff", []byte(gatewaytest.Forwarding(`"path":"/r","ipAllowList":["127.0.0.0/8"]`, backend))),
		kv.Put("gateway/routes/inside", []byte(gatewaytest.Forwarding(`"path":"/r/a"`, backend))),
	}
}

// besideProtectedRoute has a route for the request whose backend has a protected path, on all hosts and on one.
func besideProtectedRoute(b testing.TB) []kv.Op {
	backend := gatewaytest.StartFixedBackend(b)
	return []kv.Op{
		kv.Put("gateway/routes/staff", []byte(gatewaytest.Forwarding(`"path":"/r/b/c","ipAllowList":["10.0.0.0/8"]`, backend))),
		kv.Put("gateway/routes/hosted", []byte(gatewaytest.Forwarding(`"hosts":["a.test"],"path":"/r/c/d","ipAllowList":["10.0.0.0/8"]`, backend))),
		kv.Put("gateway/routes/beside", []byte(gatewaytest.Forwarding(`"path":"/r/{**rest}","order":-1`, backend))),
	}
}

func BenchmarkProxy(b *testing.B) {
	for name, more := range map[string][]kv.Op{
		"plain": nil, "guarded": guardedRoute(b), "limited": limitedRoute(b), "tenants": manyTenants(b), "forward authentication": authenticatedRoute(b),
		"quota":                         {kv.Put("gateway/policies/q", []byte(`{"by":"all","quota":{"limit":1000000000}}`)), kv.Put("gateway/config/edge", []byte(`{"rate":"q"}`))},
		"cached forward authentication": authenticatedRoute(b, "Cache-Control: max-age=3600\r\n"),
		"mirrored":                      mirroredRoute(b, 100), "not mirrored": mirroredRoute(b, 0),
		"requirements": manyRequirements(), "inside a protected route": insideProtectedRoute(b), "beside a protected route": besideProtectedRoute(b),
		"cache hit": {gatewaytest.CachedRoute(b, "")}, "traced": tracedRequests(100), "tracing without samples": tracedRequests(0),
	} {
		b.Run(name, func(b *testing.B) {
			ask := gatewaytest.NewProxyClient(b, more...)
			b.ReportAllocs()
			for b.Loop() {
				ask()
			}
		})
	}
}

func BenchmarkAnnouncedRoute(b *testing.B) {
	for name, fields := range map[string]string{"open": "order: 0", "restricted": "ipDenyList: [10.0.0.1]"} {
		b.Run(name, func(b *testing.B) {
			ask := newAnnouncedClient(b, fields)
			b.ReportAllocs()
			for b.Loop() {
				ask()
			}
		})
	}
}

// A plain request allocates nothing, including its id, forwarding fields, Via and metrics.
func TestProxyAllocatesNothing(t *testing.T) {
	if gatewaytest.RaceEnabled {
		t.Skip("sync.Pool drops items at random under the race detector")
	}
	for name, more := range map[string][]kv.Op{
		"plain":                         nil,
		"requirements":                  manyRequirements(),
		"with listeners":                {kv.Put("gateway/listeners/https", []byte(`{"probes":{"live":[]}}`))},
		"guarded":                       guardedRoute(t),
		"inside a protected route":      insideProtectedRoute(t),
		"beside a protected route":      besideProtectedRoute(t),
		"limited":                       limitedRoute(t),
		"tenants":                       manyTenants(t),
		"not mirrored":                  mirroredRoute(t, 0),
		"tracing without samples":       tracedRequests(0),
		"maintenance of other clusters": {kv.Put("gateway/maintenance/other", []byte(`{"enabled":true}`))},
	} {
		ask := gatewaytest.NewProxyClient(t, more...)
		if n := gatewaytest.Allocations(ask); n > 0 {
			t.Errorf("%s: %v allocations per request", name, n)
		}
	}
	ask := newAnnouncedClient(t, "ipDenyList: [10.0.0.1]")
	if n := gatewaytest.Allocations(ask); n > 0 {
		t.Errorf("an announced route with the restrictions of a file: %v allocations per request", n)
	}
}
