package backends_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"grapevine/gateway/gatewaytest"
	"grapevine/gateway/maintenance"
)

const (
	shopRoute  = "gateway/routes/shop"
	shopWindow = "gateway/maintenance/shop"
)

// startShop returns a gateway with the route shop, which has backends, and the route other, which uses the cluster pool.
func startShop(t *testing.T, more string) *gatewaytest.Fixture {
	f := startQueue(t, clusterAt(gatewaytest.Backend(t, "c"), ""), "")
	f.Put("gateway/clusters/pool", clusterAt(gatewaytest.Backend(t, "pool"), ""))
	f.Put("gateway/routes/other", `{"path":"/other","cluster":"pool"}`)
	f.Put(shopRoute, fmt.Sprintf(`{"path":"/shop","backends":[%q]%s}`, gatewaytest.Backend(t, "old"), more))
	return f
}

func TestRewrittenRouteStaysUnderMaintenance(t *testing.T) {
	t.Parallel()
	for name, fields := range map[string]string{
		"cluster": `"cluster":"pool"`,
		"split":   `"split":[{"cluster":"pool","weight":1}]`,
		"cache":   `"cluster":"pool","cache":{}`,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := startShop(t, "")
			f.Put("gateway/clusters/shop", `{"maxConcurrent":5}`)
			f.Put(shopWindow, `{"enabled":true}`)
			f.Put(shopRoute, `{"path":"/shop",`+fields+`}`)
			f.Get("/shop").WantProblem(t, 503, "maintenance")
			f.WantStatus("/other", 200)

			f.Put(shopWindow, holdLong)
			held := f.Begin("/shop")
			awaitWaiting(f, 1)
			f.WantStatus("/other", 200)
			f.Delete(shopWindow)
			wantStatuses(t, 200, held)
		})
	}
}

func TestRouteCanLeaveTheClosedClusterWithItsID(t *testing.T) {
	t.Parallel()
	f := startShop(t, "")
	f.Put("gateway/clusters/shop", clusterAt(gatewaytest.Backend(t, "old"), ""))
	f.Put(shopWindow, `{"enabled":true}`)
	f.Put(shopRoute, `{"path":"/shop","cluster":"pool"}`)
	f.WantStatus("/shop", 200)
}

func TestHeldRequestFollowsItsRouteToAnotherCluster(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		fields, requirement string
		status              int
		backend             string
	}{
		"moved":            {status: 200, backend: `"pool"`},
		"with a new check": {fields: `,"ipAllowList":["10.0.0.0/8"]`, status: 200, backend: `"old"`},
		"protected":        {requirement: `{"clusters":["pool"],"ipAllowList":["10.0.0.0/8"]}`, status: 503},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := startShop(t, "")
			if test.requirement != "" {
				f.Put("gateway/requirements/office", test.requirement)
			}
			f.Put(shopWindow, holdLong)
			held := f.Begin("/shop")
			awaitWaiting(f, 1)
			f.Put(shopRoute, `{"path":"/shop","cluster":"pool"`+test.fields+`}`)
			f.Delete(shopWindow)
			if got := held(); got.StatusCode != test.status || !strings.Contains(got.Body, test.backend) {
				t.Errorf("got %d %s", got.StatusCode, got.Body)
			}
		})
	}
}

func TestBypassesOfAMaintenance(t *testing.T) {
	t.Parallel()
	f := startShop(t, "")
	f.Put(shopRoute, gatewaytest.Route("/shop", "http://127.0.0.1:5010"))
	f.Put("gateway/routes/hook", gatewaytest.Route("/hook", "http://localhost:5010"))
	f.Put("gateway/clusters/copy", clusterAt("http://127.0.0.1:5010", ""))
	f.Put("gateway/routes/mirrored", `{"path":"/m","cluster":"pool","mirror":{"cluster":"copy","percent":1}}`)
	f.Put("gateway/routes/shared", `{"path":"/s","cluster":"shop"}`)
	want := func(scope string, keys ...string) {
		t.Helper()
		if got := f.Gateway.Table().Bypasses("shop", scope, false); !slices.Equal(got, keys) {
			t.Errorf("got %q, want %q", got, keys)
		}
	}
	want(maintenance.ScopeAll, "gateway/routes/hook", "gateway/routes/mirrored")
	f.Put("gateway/maintenance/copy", `{"enabled":true}`)
	gatewaytest.MustSucceed(t, f.Gateway.BeginLocal("hook", []byte(`{"enabled":true}`), ""))
	want(maintenance.ScopeAll, "gateway/routes/hook")
	want(maintenance.ScopeNode)
	f.Put("gateway/clusters/own", clusterAt("http://127.0.0.1:5010", ""))
	f.Put("gateway/tenants/t", `{"clusters":{"pool":"own"}}`)
	want(maintenance.ScopeNode)
	f.Put("gateway/config/tenancy", `{}`)
	want(maintenance.ScopeNode, "gateway/tenants/t")
	f.Put("gateway/tenants/t", `{"clusters":{"pool":"hook"}}`)
	want(maintenance.ScopeAll, "gateway/routes/hook", "gateway/tenants/t")
}

func TestInFlightIncludesClosedClustersAtTheSameAddress(t *testing.T) {
	t.Parallel()
	app := gatewaytest.NewHeldBackend(t)
	f := startQueue(t, clusterAt(app.URL, ""), "")
	f.Put(shopRoute, gatewaytest.Route("/shop", app.URL))
	inFlight := f.Occupy(app, "/1")
	f.Put(holdKey, `{"enabled":true,"grace":"1h"}`)
	f.Put(shopWindow, `{"enabled":true}`)
	if got := f.Gateway.Table().InFlight("shop"); got != 1 {
		t.Errorf("got %d requests in flight, want 1", got)
	}
	close(app.Release)
	<-inFlight
}
