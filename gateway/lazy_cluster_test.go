package gateway

import (
	"fmt"
	"maps"
	"reflect"
	"sync"
	"testing"

	"grapevine/gateway/plan"
	"grapevine/gateway/upstream"
	"grapevine/kv"
)

const lazyKey = plan.RoutePrefix + "r"

// startLazy returns a gateway with a route that has had no request, and a function that changes its keys.
func startLazy(t *testing.T) (_ *Gateway, change func(kv.Op)) {
	store, err := kv.Open(kv.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { store.Close() })
	g := New(Options{Source: store, Keeper: store})
	t.Cleanup(g.Close)
	if err := g.Load(); err != nil {
		t.Fatal(err)
	}
	change = func(op kv.Op) {
		commit, _, err := store.View().Resolve(kv.Txn{Then: []kv.Op{op}})
		if err == nil {
			err = store.Merge(commit)
		}
		if err != nil {
			t.Fatal(err)
		}
		g.refresh()
	}
	change(kv.Put(lazyKey, []byte(`{"path":"/r","backends":["http://127.0.0.1:1","https://localhost:2"]}`)))
	return g, change
}

func TestLazyClusterHasTheStatusOfABuiltOne(t *testing.T) {
	g, change := startLazy(t)
	change(kv.Put("gateway/config/timeouts", []byte(`{"cap":"9m"}`))) // rebuilds all routes
	table := g.Table()
	all := table.Clusters()
	one, _ := table.Cluster("r")
	if _, found := table.ResetBreaker("r"); !found {
		t.Error("ResetBreaker doesn't find the cluster")
	}
	if len(references(g)) > 0 {
		t.Error("the cluster was built without a request")
	}
	want := table.routes.Get(lazyKey).ownCluster().Status(plan.LayerOperator)
	if !reflect.DeepEqual(one, want) || !reflect.DeepEqual(all, []upstream.LiveCluster{want}) {
		t.Errorf("got %+v and %+v, want %+v", one, all, want)
	}
}

// The first requests can come with the previous table, during or after a change. They share their state with the
// new table, and nothing remains after the route is deleted.
func TestLazyClusterOfAReplacedRoute(t *testing.T) {
	for name, op := range map[string]kv.Op{
		"path":     kv.Put(lazyKey, []byte(`{"path":"/s","backends":["http://127.0.0.1:1","https://localhost:2"]}`)),
		"backends": kv.Put(lazyKey, []byte(`{"path":"/r","backends":["http://127.0.0.1:1"]}`)),
		"policy":   kv.Put(plan.ClusterPrefix+"r", []byte(`{"loadBalancing":"random"}`)),
		"respond":  kv.Put(lazyKey, []byte(`{"path":"/r","respond":{"body":"hello"}}`)),
	} {
		for _, concurrent := range []int{0, 8} {
			t.Run(fmt.Sprint(name, concurrent), func(t *testing.T) {
				g, change := startLazy(t)
				old := g.Table().routes.Get(lazyKey)
				var requests sync.WaitGroup
				for range concurrent {
					requests.Go(func() { old.ownCluster().Destination(1).Drain(old.ownCluster().Destination(1)) })
				}
				change(op)
				requests.Wait()
				now, first := g.Table().routes.Get(lazyKey), old.ownCluster().Destination(0)
				if c := now.ownCluster(); c != nil {
					if peek(c.Destination(0), "load").Addr().Pointer() != peek(first, "load").Addr().Pointer() || isRetired(peek(first, "pool")) {
						t.Error("the new table doesn't share the load and the connections")
					}
					if want := g.live.Resolve(now.planned.Cluster); !reflect.DeepEqual(c.Planned, want) {
						t.Errorf("got the cluster %+v, want %+v", c.Planned, want)
					}
				}
				change(kv.Delete(lazyKey))
				if change(kv.Put(plan.ClusterPrefix+"r", []byte("{}"))); !maps.Equal(references(g), map[string]int{"r": 1}) {
					t.Errorf("%v remain", references(g))
				}
			})
		}
	}
}

func TestLazyClusterOfADeletedRoute(t *testing.T) {
	g, change := startLazy(t)
	old := g.Table().routes.Get(lazyKey)
	change(kv.Delete(lazyKey))
	if !isRetired(peek(old.ownCluster().Destination(0), "pool")) || len(references(g)) > 0 {
		t.Error("a request with the previous table has left resources behind")
	}
}

const (
	namedKey = plan.ClusterPrefix + "n"
	named    = `{"destinations":{"a":{"address":"http://127.0.0.1:3"},"b":{"address":"https://localhost:4","weight":3}}}`
)

func TestUnusedNamedClusterHasTheStatusOfAUsedOne(t *testing.T) {
	g, change := startLazy(t)
	change(kv.Put(namedKey, []byte(named)))
	change(kv.Put("gateway/config/timeouts", []byte(`{"cap":"9m"}`))) // rebuilds all clusters
	got, _ := g.Table().Cluster("n")
	if len(references(g)) > 0 {
		t.Error("the cluster was started without a request")
	}
	g.Table().clusters.Get(namedKey).Destination(0)
	if want, _ := g.Table().Cluster("n"); len(references(g)) == 0 || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

// The first request can come with the previous table, before or after a change. The new table's connections stay
// usable, and nothing remains after the cluster is deleted.
func TestFirstRequestToAReplacedNamedCluster(t *testing.T) {
	for name, value := range map[string]string{
		"address": `{"destinations":{"a":{"address":"http://127.0.0.1:3"}}}`,
		"policy":  `{"destinations":{"a":{"address":"http://127.0.0.1:3"}},"maxConnections":2}`,
	} {
		for _, concurrent := range []int{0, 8} {
			t.Run(fmt.Sprint(name, concurrent), func(t *testing.T) {
				g, change := startLazy(t)
				change(kv.Put(namedKey, []byte(named)))
				old := g.Table().clusters.Get(namedKey)
				var requests sync.WaitGroup
				for range concurrent {
					requests.Go(func() { old.Destination(1) })
				}
				change(kv.Put(namedKey, []byte(value)))
				requests.Wait()
				if old.Live() != 2 {
					t.Errorf("the previous table has %d destinations", old.Live())
				}
				now := g.Table().clusters.Get(namedKey).Destination(0)
				change(kv.Delete(lazyKey))
				if isRetired(peek(now, "pool")) || !isRetired(peek(old.Destination(1), "pool")) {
					t.Error("exactly the address that the new table lacks must be retired")
				}
				change(kv.Delete(namedKey))
				if len(references(g)) > 0 {
					t.Errorf("%v remain", references(g))
				}
			})
		}
	}
}
