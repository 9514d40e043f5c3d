package backends_test

import (
	"math/rand/v2"
	"strings"
	"testing"

	"grapevine/gateway/gatewaytest"
	"grapevine/gateway/plan"
	"grapevine/kv"
)

const (
	firstRoute, secondRoute = "gateway/routes/shop", "gateway/routes/hook"
	formedCluster           = "gateway/clusters/shop"
)

func wantBackend(t *testing.T, f *gatewaytest.Fixture, path, want string) {
	t.Helper()
	if got := f.WantStatus(path, 200).Seen(t).Backend; got != want {
		t.Errorf("%s: got the backend %q, want %q", path, got, want)
	}
}

func TestSecondRouteNamesTheBackendsOfTheFirst(t *testing.T) {
	for _, policy := range []string{"", `{"loadBalancing":"roundRobin"}`} {
		f := gatewaytest.Start(t, "")
		f.Put(firstRoute, gatewaytest.Route("/shop", gatewaytest.Backend(t, "a")))
		if policy != "" {
			f.Put(formedCluster, policy)
		}
		hook := kv.Put(secondRoute, []byte(gatewaytest.OnCluster("/hook", "shop")))
		gatewaytest.MustSucceed(t, f.Check(hook))
		f.Txn(hook)
		wantBackend(t, f, "/hook", "a")

		b := gatewaytest.Backend(t, "b")
		f.Put(firstRoute, gatewaytest.Route("/shop", b))
		wantBackend(t, f, "/hook", "b")
		wantBackend(t, f, "/shop", "b")
		if got := f.Gateway.Table().Clusters(); len(got) != 1 || got[0].Destinations[0].Name != "" {
			t.Errorf("got the clusters %+v, want one with an unnamed destination", got)
		}
		if got := f.Lint(); len(got) > 0 {
			t.Errorf("got the findings %q, want none", got)
		}

		f.Put(firstRoute, gatewaytest.Forwarding(`"path":"/shop","enabled":false`, b))
		wantBackend(t, f, "/hook", "b")
	}
}

func TestBackendsStayWhileTheyAreNamed(t *testing.T) {
	for key, value := range map[kv.Key]string{
		secondRoute:             gatewaytest.OnCluster("/hook", "shop"),
		"gateway/routes/split":  `{"path":"/s","split":[{"cluster":"shop","weight":1}]}`,
		"gateway/routes/mirror": `{"path":"/m","backends":["http://10.0.0.2"],"mirror":{"cluster":"shop","percent":1}}`,
		"gateway/routes/auth":   `{"path":"/a","respond":{},"forwardAuth":{"cluster":"shop"}}`,
		"gateway/tenants/acme":  `{"clusters":{"other":"shop"}}`,
	} {
		for _, file := range []string{"", "clusters: {shop: {}}"} {
			f := gatewaytest.Start(t, file)
			f.Put(firstRoute, gatewaytest.Route("/shop", "http://10.0.0.1"))
			gatewaytest.MustSucceed(t, f.Check(kv.Put(key, []byte(value))))
			f.Put(string(key), value)
			for _, op := range []kv.Op{kv.Delete(firstRoute), kv.Put(firstRoute, []byte(`{"path":"/shop","respond":{}}`))} {
				if err := f.Check(op); err == nil || !strings.Contains(err.Error(), "are still the cluster of "+string(key)) {
					t.Errorf("%s, file %q: got %v, want a refusal that names the key", key, file, err)
				}
			}
			gatewaytest.MustSucceed(t, f.Check(kv.Delete(firstRoute), kv.Delete(key)))
			gatewaytest.MustSucceed(t, f.Check(kv.Delete(firstRoute), kv.Put(formedCluster, []byte(`{"destinations":{"a":"http://10.0.0.1"}}`))))
		}
	}
}

func TestInstancesKeepTheClusterOfTheirID(t *testing.T) {
	f := gatewaytest.Start(t, "")
	f.Put(firstRoute, gatewaytest.Route("/shop", gatewaytest.Backend(t, "configured")))
	f.Put(secondRoute, gatewaytest.OnCluster("/hook", "shop"))
	gatewaytest.AnnounceTo(t, f).Announce("shop/a", "/shop", gatewaytest.Backend(t, "announced"))
	wantBackend(t, f, "/hook", "announced")
	wantBackend(t, f, "/shop", "configured")
}

// Nodes that have started at different times must serve the same.
func TestFormedClustersDoNotDependOnEarlierPlans(t *testing.T) {
	file := gatewaytest.Parse(t, `routes: {a: {path: /a, backends: ["http://10.0.0.9"]}, b: {path: /b, cluster: c}}`)
	environment := plan.Environment{LastGood: func(kv.Key) *plan.Version { return nil }}
	values := map[string][]string{
		plan.RoutePrefix: {
			"", `{"path":"/x","backends":["http://10.0.0.1"]}`, `{"path":"/x","backends":["http://10.0.0.2"]}`, `{"path":"/x","cluster":"ID"}`,
			`{"path":"/x","enabled":false,"backends":["http://10.0.0.1"],"mirror":{"cluster":"ID","percent":1}}`,
			`{"path":"/x","backends":["http://10.0.0.1"],"forwardAuth":{"cluster":"ID"}}`, `{"path":"/x","cluster":"ID","unknown":1}`,
		},
		plan.ClusterPrefix: {"", "", `{}`, `{"destinations":{"a":"http://10.0.0.3"}}`},
		plan.TenantPrefix:  {"", "", `{"clusters":{"other":"ID"}}`, `{"clusters":{"other":"ID"},"unknown":1}`},
	}
	random := rand.New(rand.NewPCG(1, 2))
	oneOf := func(list ...string) string { return list[random.IntN(len(list))] }
	store := gatewaytest.NewStore(t)
	p := plan.New(nil, file, store.View(), environment)
	for i := range 2000 {
		prefix := oneOf(plan.RoutePrefix, plan.RoutePrefix, plan.ClusterPrefix, plan.TenantPrefix)
		key := kv.Key(prefix + oneOf("a", "b", "c"))
		value := strings.ReplaceAll(oneOf(values[prefix]...), "ID", oneOf("a", "b", "c"))
		if old, _ := store.View().Get(key); string(old.Value) == value {
			continue
		}
		op := kv.Put(key, []byte(value))
		if value == "" {
			op = kv.Delete(key)
		}
		gatewaytest.Apply(t, store, op)
		p = plan.New(p, file, store.View(), environment)
		fresh := plan.New(nil, file, store.View(), environment)
		if p.Hash() != fresh.Hash() || p.Faults().Error() != fresh.Faults().Error() {
			t.Fatalf("write %d, %s %s: got the faults %v, and %v in a new plan", i, key, value, p.Faults(), fresh.Faults())
		}
	}
}
