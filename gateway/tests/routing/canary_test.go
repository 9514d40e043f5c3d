package routing_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/gateway"
	"grapevine/gateway/gatewaytest"
	"grapevine/gateway/rollout"
	"grapevine/gateway/upstream"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

const canaryRoute = "gateway/routes/shop"

// canaryOps returns the revision with which the leader starts a canary on the node "me". An empty value deletes its key.
func canaryOps(id string, deadline time.Time, keysAndValues ...string) []kv.Op {
	record, _ := json.Marshal(rollout.Record{ID: id, Timeout: time.Hour, Deadline: deadline, Nodes: []rollout.Node{{ID: "me", Name: "me"}}, Baseline: []rollout.Node{{ID: "other"}}})
	ops := []kv.Op{kv.Put(rollout.Canary.Key(), record)}
	for i := 0; i < len(keysAndValues); i += 2 {
		key, value := kv.Key(keysAndValues[i]), keysAndValues[i+1]
		ops = append(ops, rollout.Canary.Stage(kv.Effect{Entry: kv.Entry{Key: key, Value: []byte(value)}, Deleted: value == ""}))
	}
	return ops
}

func startCanaryNode(t *testing.T, id, static string) *gatewaytest.Fixture {
	return gatewaytest.StartWith(t, gatewaytest.NewStore(t), gateway.Options{NodeID: id, Static: gatewaytest.Parse(t, static)})
}

func startCanary(f *gatewaytest.Fixture, id string, keysAndValues ...string) {
	f.Txn(canaryOps(id, time.Now().Add(time.Hour), keysAndValues...)...)
}

var endCanary = kv.DeleteRange(string(rollout.Canary))

func responds(body string) string { return fmt.Sprintf(`{"path":"/shop","respond":{"body":%q}}`, body) }

func wantShop(f *gatewaytest.Fixture, want string) {
	f.T.Helper()
	if got := f.Get("/shop"); got.Body != want {
		f.T.Errorf("got %d %q, want %q", got.StatusCode, got.Body, want)
	}
}

func TestOnlyListedNodesServeACanary(t *testing.T) {
	for id, want := range map[string]string{"me": "new", "other": "old", "joined later": "old", "": "old"} {
		f := startCanaryNode(t, id, "")
		f.Put(canaryRoute, responds("old"))
		startCanary(f, "a", canaryRoute, responds("new"))
		wantShop(f, want)
		e, err := f.Gateway.Table().Explain(gateway.Question{URL: "/shop"})
		if err != nil || id != "" && !strings.HasPrefix(e.Canary, "this node serves the "+want+" values of "+canaryRoute) || len(f.Gateway.Table().Faults()) > 0 {
			t.Errorf("node %q: explained with %q, %v; faults %v", id, e.Canary, err, f.Gateway.Table().Faults())
		}
		f.Txn(endCanary)
		wantShop(f, "old")
	}
}

// A node that leads validates writes against the stored values, even if it serves a canary.
func TestCheckOnACanaryNode(t *testing.T) {
	f := startCanaryNode(t, "me", "")
	startCanary(f, "a", "gateway/clusters/c", `{"destinations":{"a":"http://127.0.0.1:1"}}`)
	if err := f.Check(kv.Put(canaryRoute, []byte(`{"path":"/shop","cluster":"c"}`))); err == nil {
		t.Error("a route may use a cluster that only the canary has")
	}
}

func TestCanaryIsNeverTheLastGoodVersion(t *testing.T) {
	f := startCanaryNode(t, "me", "")
	f.Put(canaryRoute, responds("old"))
	const unreadable = `{"path":"/shop","respond":{"body":"later"},"timeout":"never"}`
	startCanary(f, "a", canaryRoute, responds("new"))
	f.Put("app/x", "another table")
	f.Txn(endCanary, kv.Put(canaryRoute, []byte(unreadable)))
	wantShop(f, "old")

	startCanary(f, "b", canaryRoute, responds("new"))
	wantShop(f, "new")
	wantShop(gatewaytest.StartWith(t, f.Store, gateway.Options{NodeID: "me"}), "old") // as after a crash
}

// The values of a canary are valid for the leader, but break a route in this node's file.
func TestCanaryThatIsInvalidOnItsNode(t *testing.T) {
	f := startCanaryNode(t, "me", "")
	f.Put("gateway/clusters/c", `{"destinations":{"a":"`+gatewaytest.Backend(t, "a")+`"}}`)
	if err := f.Gateway.SetStatic(gatewaytest.Parse(t, "routes: {local: {path: /local, cluster: c}}")); err != nil {
		t.Fatal(err)
	}
	startCanary(f, "a", "gateway/clusters/c", "")
	f.Put(canaryRoute, responds("later"))
	wantShop(f, "later")
	report := f.Gateway.CanaryReport(t.Context(), rollout.Request{Canary: "a"})
	if got := f.Get("/local").StatusCode; got != http.StatusOK || !strings.Contains(report.Problem, "gateway/routes/local") {
		t.Errorf("status %d, problem %q", got, report.Problem)
	}
}

func TestCanaryEndsOnANodeWithAWrongClock(t *testing.T) {
	for behind, lasts := range map[time.Duration]time.Duration{24 * time.Hour: time.Hour, -20 * time.Minute: 40 * time.Minute, -24 * time.Hour: 0} {
		synctest.Test(t, func(t *testing.T) {
			f := gatewaytest.NewFixture(t, gatewaytest.NewStore(t), gateway.Options{NodeID: "me"})
			defer f.Gateway.Close()
			if err := f.Gateway.Load(); err != nil {
				t.Fatal(err)
			}
			go f.Gateway.Run(t.Context())
			began := time.Now()
			f.Txn(canaryOps("a", began.Add(time.Hour+behind), canaryRoute, responds("new"))...)
			for f.Gateway.Table().IsCanary() && time.Since(began) < 2*time.Hour {
				f.Gateway.CanaryReport(t.Context(), rollout.Request{Canary: "a"}) // renews the lease
				time.Sleep(rollout.Lease / 2)
			}
			if took := time.Since(began); took < lasts || took > lasts+2*time.Minute {
				t.Errorf("with a clock that is %s behind, the canary lasts %s; want %s", behind, took, lasts)
			}
		})
	}
}

func TestCacheKeepsACanaryApart(t *testing.T) {
	cached := func(body string) string {
		return gatewaytest.Serve(t, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Cache-Control", "max-age=3600")
			fmt.Fprint(w, body)
		})
	}
	old, next := cached("old"), cached("new")
	cluster := func(address string) string { return `{"destinations":{"a":"` + address + `"}}` }
	for key, value := range map[string]string{
		canaryRoute:          `{"path":"/shop","cache":{},"backends":["` + next + `"]}`,
		"gateway/clusters/c": cluster(next),
	} {
		f := startCanaryNode(t, "me", "")
		f.Txn(kv.Put("gateway/clusters/c", []byte(cluster(old))), kv.Put(canaryRoute, []byte(`{"path":"/shop","cache":{},"cluster":"c"}`)))
		wantShop(f, "old")
		startCanary(f, "a", key, value)
		wantShop(f, "new")
		wantShop(f, "new")
		if counts := f.Gateway.CanaryReport(t.Context(), rollout.Request{Canary: "a"}).Counts[key]; counts.Successes() != 1 || counts.Cached != 1 {
			t.Errorf("%s: %d requests are timed and %d cached, want one of each", key, counts.Successes(), counts.Cached)
		}
		f.Txn(endCanary)
		wantShop(f, "old")
	}
}

func TestCountsOfACanary(t *testing.T) {
	address := gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.RawQuery == "fail" {
			w.WriteHeader(http.StatusInternalServerError)
		}
	})
	cluster := `{"destinations":{"a":"` + address + `"}}`
	for id, want := range map[string]string{
		"me":    "all requests 6/1/2, gateway/clusters/c 2/1/0, gateway/routes/gone 1/0/1, gateway/routes/new 1/0/0, gateway/routes/renamed 1/0/0, gateway/routes/user 2/1/0",
		"other": "all requests 6/1/1, gateway/clusters/c 2/1/0, gateway/routes/gone 1/0/0, gateway/routes/new 0/0/0, gateway/routes/renamed 1/0/0, gateway/routes/user 2/1/0",
	} {
		f := startCanaryNode(t, id, "routes: {plain: {path: /plain, respond: {body: a}}}")
		f.Put("gateway/clusters/c", cluster)
		f.Put("gateway/routes/user", `{"path":"/user","cluster":"c"}`)
		f.Put("gateway/routes/gone", gatewaytest.Route("/gone", address))
		f.Put("gateway/routes/renamed", gatewaytest.Route("/same", address))
		f.Get("/user")
		startCanary(f, "a", "gateway/clusters/c", cluster, "gateway/routes/gone", "", "gateway/routes/renamed", "", "gateway/routes/new", gatewaytest.Route("/same", address))
		for _, path := range []string{"/user", "/user?fail", "/gone", "/same", "/plain", "/nothing", "/health/ready"} {
			f.Put("app/x", path) // the counts outlive tables
			f.Get(path)
		}
		var got []string
		report := f.Gateway.CanaryReport(t.Context(), rollout.Request{Canary: "a"})
		for row := range strings.SplitSeq(want, ", ") {
			subject := row[:strings.LastIndexByte(row, ' ')]
			c := report.Counts[subject]
			got = append(got, fmt.Sprintf("%s %d/%d/%d", subject, c.Requests(), c.ServerErrors, c.ClientErrors))
		}
		if strings.Join(got, ", ") != want {
			t.Errorf("node %s:\n got %s\nwant %s", id, strings.Join(got, ", "), want)
		}
	}
}

func TestCanaryCountsWhatItsKeysHide(t *testing.T) {
	arrived, release := make(chan struct{}), make(chan struct{})
	hanging := gatewaytest.Serve(t, func(http.ResponseWriter, *http.Request) {
		close(arrived)
		<-release
	})
	f := startCanaryNode(t, "me", "")
	f.Txn(kv.Put("gateway/config/tenancy", []byte(`{"pathPrefix":"/t"}`)), kv.Put("gateway/tenants/acme", []byte("{}")), kv.Put(canaryRoute, []byte(responds("old"))))
	startCanary(f, "a", "gateway/tenants/acme", "", "gateway/routes/hangs", gatewaytest.Route("/hangs", hanging), "gateway/routes/thief", `{"path":"/shop","order":-1,"respond":{}}`)
	f.Get("/t/acme/shop")
	f.Get("/shop")
	var waiting sync.WaitGroup
	waiting.Go(func() { f.Get("/hangs") })
	<-arrived
	counts := f.Gateway.CanaryReport(t.Context(), rollout.Request{Canary: "a"}).Counts
	close(release)
	waiting.Wait()
	if tenant, displaced, hangs := counts["gateway/tenants/acme"], counts[canaryRoute], counts["gateway/routes/hangs"]; tenant.ClientErrors != 1 || displaced.Requests() != 2 || hangs.Unfinished() != 1 {
		t.Errorf("%d errors of the tenant, %d requests of the displaced route, %d unfinished; want 1, 2 and 1", tenant.ClientErrors, displaced.Requests(), hangs.Unfinished())
	}

	other := gatewaytest.StartWith(t, f.Store, gateway.Options{NodeID: "other"})
	other.Gateway.CanaryReport(t.Context(), rollout.Request{Canary: "a", Keys: []kv.Key{canaryRoute}})
	other.Get("/shop")
	if c := other.Gateway.CanaryReport(t.Context(), rollout.Request{Canary: "a"}).Counts[canaryRoute]; c.Requests() != 1 {
		t.Errorf("the baseline has counted %d requests of the route that the leader has named", c.Requests())
	}
}

func TestEjectionsEndWithTheCanary(t *testing.T) {
	picky := gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/shop" {
			w.WriteHeader(http.StatusBadGateway)
		}
	})
	f := startCanaryNode(t, "me", "")
	f.Put("gateway/clusters/c", `{"destinations":{"a":"`+picky+`","b":"`+gatewaytest.Backend(t, "b")+`"},"loadBalancing":"roundRobin","health":{"passive":{"ejectFor":"1h"}}}`)
	f.Put(canaryRoute, `{"path":"/shop","cluster":"c"}`)
	startCanary(f, "a", canaryRoute, `{"path":"/shop","cluster":"c","pathPrefix":"/wrong"}`)
	for range 20 {
		f.Get("/shop")
	}
	if got := f.Gateway.CanaryReport(t.Context(), rollout.Request{Canary: "a"}).Failing; len(got) != 1 || got[0].Subject != canaryRoute || got[0].Address != picky || got[0].Old {
		t.Fatalf("failing: %+v", got)
	}
	f.Txn(endCanary)
	testutil.Eventually(t, "the destination returns", func() bool { return len(f.Gateway.FailedDestinations()) == 0 })
}

func TestCanaryReportsAvoidedDestinationsThatItAdds(t *testing.T) {
	const clusterKey = "gateway/clusters/shop"
	good := gatewaytest.Backend(t, "good")
	bad := gatewaytest.Serve(t, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusInternalServerError) })
	onlyGood := `{"destinations":{"a":"` + good + `"}}`
	both := `{"destinations":{"a":"` + good + `","b":"` + bad + `"}}`
	onCluster := gatewaytest.OnCluster("/shop", "shop")
	for name, c := range map[string]struct {
		cluster, route, key, value string
		added                      bool
	}{
		"to a cluster":            {onlyGood, onCluster, clusterKey, both, true},
		"to backends":             {"{}", gatewaytest.Route("/shop", good), canaryRoute, gatewaytest.Route("/shop", good, bad), true},
		"by a move":               {both, responds("old"), canaryRoute, onCluster, true},
		"older, in a cluster":     {both, onCluster, clusterKey, both[:len(both)-1] + `,"maxConcurrent":9}`, false},
		"older, behind the route": {both, onCluster, canaryRoute, `{"path":"/shop","cluster":"shop","timeout":"9s"}`, false},
		"older, in backends":      {"{}", gatewaytest.Route("/shop", good, bad), clusterKey, `{"maxConcurrent":9}`, false},
	} {
		t.Run(name, func(t *testing.T) {
			f := startCanaryNode(t, "me", "config: {defaults: {retry: on}}")
			f.Put(clusterKey, c.cluster)
			f.Put(canaryRoute, c.route)
			startCanary(f, "a", c.key, c.value)
			testutil.Eventually(t, "auto avoids the destination", func() bool {
				return f.Get("/shop").StatusCode == http.StatusOK && slices.ContainsFunc(f.Explain("/shop").Forward.Destinations, isFailing)
			})
			got := f.Gateway.CanaryReport(t.Context(), rollout.Request{Canary: "a"}).Failing
			if reported := len(got) == 1 && got[0].Address == bad; reported != c.added {
				t.Errorf("got %+v, want the destination reported: %t", got, c.added)
			}
			if failed := f.Gateway.FailedDestinations(); len(failed) > 0 {
				t.Errorf("outside the canary, these count as failed: %+v", failed)
			}
		})
	}
}

func TestCanaryCountsErrorsThatTheDefaultRetryHides(t *testing.T) {
	flaky := gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("X-Gateway-Attempt") == "" {
			w.WriteHeader(http.StatusInternalServerError)
		}
	})
	f := startCanaryNode(t, "me", "config: {defaults: {retry: on}}")
	startCanary(f, "a", canaryRoute, gatewaytest.Route("/shop", flaky))
	f.WantStatus("/shop", http.StatusOK)
	if got := f.Gateway.CanaryReport(t.Context(), rollout.Request{Canary: "a"}).Counts[canaryRoute]; got.ServerErrors != 1 {
		t.Errorf("got %d errors, want 1", got.ServerErrors)
	}
}

func isFailing(d upstream.ForwardDestination) bool { return d.Failing }

// An open subscription is no request that hangs, and its end is not counted again.
func TestCanaryCountsASubscriptionWhenItBegins(t *testing.T) {
	f := startCanaryNode(t, "me", "")
	address, _ := gatewaytest.StreamBackend(t)
	startCanary(f, "a", canaryRoute, gatewaytest.Route("/{**rest}", address))
	want := func(when string) {
		counts := f.Gateway.CanaryReport(t.Context(), rollout.Request{Canary: "a"}).Counts[canaryRoute]
		if counts.Successes() != 1 || counts.Requests() != 1 || counts.Unfinished() != 0 {
			t.Errorf("%s its end: %+v", when, counts)
		}
	}
	stream, _ := f.OpenStream("Accept: text/event-stream")
	want("before")
	stream.Close()
	f.AwaitMetric(t, `grapevine_requests_total{class="2xx",route="shop"}`, 1)
	want("after")
}
