package routing_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"grapevine/gateway/gatewaytest"
	"grapevine/internal/testing/testutil"
)

func TestEffectiveLimits(t *testing.T) {
	f := gatewaytest.Start(t, "config:\n  timeouts: {connect: 2s}\npolicies:\n  filed: {limit: 7}\n")
	f.Put("gateway/config/edge", `{"profile":"ui","permitLimit":5}`)
	f.Put("gateway/clusters/c", `{"destinations":{"a":"http://127.0.0.1:1"},"maxConcurrent":3,"resilience":{"circuitBreaker":{}}}`)
	f.Put("gateway/routes/r", `{"path":"/r","cluster":"c","limits":{"maxBodyBytes":"1MB"}}`)
	f.Put("gateway/routes/r", `{"path":"/r","cluster":"c","limits":{"maxBodyBytes":"2MB"},"later":1}`)
	var rows []string
	for _, l := range f.Gateway.Table().EffectiveLimits() {
		rows = append(rows, fmt.Sprintf("%s %s=%s %s", strings.TrimPrefix(l.Key, "gateway/"), l.Field, l.Value, l.Origin))
	}
	for _, want := range []string{
		"config/edge permitLimit=5 revision 1.1", "config/edge globalConcurrencyLimit=200 profile ui", "config/edge window=1m default",
		"config/edge maxConnections=none default", "config/timeouts connect=2s gateway.yaml:2", "config/timeouts timeout=30s default",
		"policies/filed limit=7 gateway.yaml:4", "clusters/c maxConcurrent=3 revision 1.2", "clusters/c resilience.circuitBreaker.breakDuration=30s default",
		"routes/r limits.maxBodyBytes=1MB revision 1.3, the last good one",
	} {
		if !slices.Contains(rows, want) {
			t.Errorf("no row %q in\n%s", want, strings.Join(rows, "\n"))
		}
	}
}

func TestLintExemptions(t *testing.T) {
	f := gatewaytest.Start(t, "")
	for id, path := range map[string]string{"orders": "/api/orders", "pay": "/API/pay/{**r}", "apis": "/apis", "user": "/users/{name}", "report": "/report.v2", "app": "/{**r}"} {
		f.Put("gateway/routes/"+id, gatewaytest.Route(path, "http://127.0.0.1:1"))
	}
	f.Put("gateway/config/edge", `{"profile":"gateway","bypassPathPrefixes":["/api/pay"]}`)
	if found := f.Lint(); len(found) > 0 {
		t.Errorf("a narrow exemption has the findings %q", found)
	}
	f.Put("gateway/config/edge", `{"profile":"ui","bypassPathPrefixes":["/api"]}`)
	testutil.Contains(t, strings.Join(f.Lint(), "\n"), "exempts 2 routes from the limits: orders, pay;", "in the routes report, user;")
	f.Put("gateway/config/edge", `{"profile":"gateway","bypassPathPrefixes":["/"]}`)
	testutil.Contains(t, strings.Join(f.Lint(), "\n"), "exempts 6 routes")
}
