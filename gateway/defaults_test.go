package gateway

import (
	"reflect"
	"testing"

	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/kv"
)

func TestDefaultsLeaveIdleClustersIdle(t *testing.T) {
	g, change := startLazy(t)
	change(kv.Put(namedKey, []byte(`{"destinations":{"a":{"address":"http://127.0.0.1:1"}}}`)))
	change(kv.Put(plan.RoutePrefix+"used", []byte(`{"path":"/used","backends":["http://127.0.0.1:1"]}`)))
	g.Table().routes.Get(plan.RoutePrefix + "used").ownCluster()
	idle := g.Table().routes.Get(lazyKey)

	change(kv.Put(spec.DefaultsKey, []byte(`{"profile":"resilient"}`)))
	if g.Table().routes.Get(lazyKey) != idle {
		t.Error("the idle route was rebuilt")
	}
	change(kv.Put("gateway/config/timeouts", []byte(`{"cap":"9m"}`))) // rebuilds all routes
	unused := g.Table().Clusters()
	if refs := references(g); refs["r"]+refs["n"] > 0 {
		t.Errorf("clusters were built without a request: %v", refs)
	}

	g.Table().routes.Get(lazyKey).ownCluster()
	g.Table().clusters.Get(namedKey).Destination(0)
	for i, used := range g.Table().Clusters() {
		if used.Breaker == nil || !reflect.DeepEqual(used, unused[i]) {
			t.Errorf("got %+v before the first use and %+v after it, want the same with a breaker", unused[i], used)
		}
	}
}
