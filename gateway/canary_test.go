package gateway_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/gateway"
	"grapevine/internal/feature/rollout"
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

func startCanaryNode(t *testing.T, id, static string) *fixture {
	return startWith(t, newStore(t), gateway.Options{NodeID: id, Static: parse(t, static)})
}

func (f *fixture) startCanary(id string, keysAndValues ...string) {
	f.txn(canaryOps(id, time.Now().Add(time.Hour), keysAndValues...)...)
}

var endCanary = kv.DeleteRange(string(rollout.Canary))

func responds(body string) string { return fmt.Sprintf(`{"path":"/shop","respond":{"body":%q}}`, body) }

func (f *fixture) wantShop(want string) {
	f.t.Helper()
	if got := f.get("/shop"); got.body != want {
		f.t.Errorf("got %d %q, want %q", got.StatusCode, got.body, want)
	}
}

func TestOnlyListedNodesServeACanary(t *testing.T) {
	for id, want := range map[string]string{"me": "new", "other": "old", "joined later": "old", "": "old"} {
		f := startCanaryNode(t, id, "")
		f.put(canaryRoute, responds("old"))
		f.startCanary("a", canaryRoute, responds("new"))
		f.wantShop(want)
		e, err := f.gateway.Table().Explain(gateway.Question{URL: "/shop"})
		if err != nil || id != "" && !strings.HasPrefix(e.Canary, "this node serves the "+want+" values of "+canaryRoute) || len(f.gateway.Table().Faults()) > 0 {
			t.Errorf("node %q: explained with %q, %v; faults %v", id, e.Canary, err, f.gateway.Table().Faults())
		}
		f.txn(endCanary)
		f.wantShop("old")
	}
}

// A node that leads validates writes against the stored values, even if it serves a canary.
func TestCheckOnACanaryNode(t *testing.T) {
	f := startCanaryNode(t, "me", "")
	f.startCanary("a", "gateway/clusters/c", `{"destinations":{"a":"http://127.0.0.1:1"}}`)
	if err := f.check(kv.Put(canaryRoute, []byte(`{"path":"/shop","cluster":"c"}`))); err == nil {
		t.Error("a route may use a cluster that only the canary has")
	}
}

func TestCanaryIsNeverTheLastGoodVersion(t *testing.T) {
	f := startCanaryNode(t, "me", "")
	f.put(canaryRoute, responds("old"))
	const unreadable = `{"path":"/shop","respond":{"body":"later"},"timeout":"never"}`
	f.startCanary("a", canaryRoute, responds("new"))
	f.put("app/x", "another table")
	f.txn(endCanary, kv.Put(canaryRoute, []byte(unreadable)))
	f.wantShop("old")

	f.startCanary("b", canaryRoute, responds("new"))
	f.wantShop("new")
	startWith(t, f.store, gateway.Options{NodeID: "me"}).wantShop("old") // as after a crash
}

// The values of a canary are valid for the leader, but break a route in this node's file.
func TestCanaryThatIsInvalidOnItsNode(t *testing.T) {
	f := startCanaryNode(t, "me", "")
	f.put("gateway/clusters/c", `{"destinations":{"a":"`+backend(t, "a")+`"}}`)
	if err := f.gateway.SetStatic(parse(t, "routes: {local: {path: /local, cluster: c}}")); err != nil {
		t.Fatal(err)
	}
	f.startCanary("a", "gateway/clusters/c", "")
	f.put(canaryRoute, responds("later"))
	f.wantShop("later")
	report := f.gateway.CanaryReport(t.Context(), rollout.Question{Canary: "a"})
	if got := f.get("/local").StatusCode; got != http.StatusOK || !strings.Contains(report.Problem, "gateway/routes/local") {
		t.Errorf("status %d, problem %q", got, report.Problem)
	}
}

func TestCanaryEndsOnANodeWithAWrongClock(t *testing.T) {
	for behind, lasts := range map[time.Duration]time.Duration{24 * time.Hour: time.Hour, -20 * time.Minute: 40 * time.Minute, -24 * time.Hour: 0} {
		synctest.Test(t, func(t *testing.T) {
			f := newFixture(t, newStore(t), gateway.Options{NodeID: "me"})
			defer f.gateway.Close()
			if err := f.gateway.Load(); err != nil {
				t.Fatal(err)
			}
			go f.gateway.Run(t.Context())
			began := time.Now()
			f.txn(canaryOps("a", began.Add(time.Hour+behind), canaryRoute, responds("new"))...)
			for f.gateway.Table().IsCanary() && time.Since(began) < 2*time.Hour {
				time.Sleep(time.Minute)
			}
			if took := time.Since(began); took < lasts || took > lasts+2*time.Minute {
				t.Errorf("with a clock that is %s behind, the canary lasts %s; want %s", behind, took, lasts)
			}
		})
	}
}

func TestCacheKeepsACanaryApart(t *testing.T) {
	cached := func(body string) string {
		return serve(t, func(w http.ResponseWriter, _ *http.Request) {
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
		f.txn(kv.Put("gateway/clusters/c", []byte(cluster(old))), kv.Put(canaryRoute, []byte(`{"path":"/shop","cache":{},"cluster":"c"}`)))
		f.wantShop("old")
		f.startCanary("a", key, value)
		f.wantShop("new")
		f.wantShop("new")
		if counts := f.gateway.CanaryReport(t.Context(), rollout.Question{Canary: "a"}).Counts[key]; counts.Successes() != 1 || counts.Cached != 1 {
			t.Errorf("%s: %d requests are timed and %d cached, want one of each", key, counts.Successes(), counts.Cached)
		}
		f.txn(endCanary)
		f.wantShop("old")
	}
}

func TestCountsOfACanary(t *testing.T) {
	address := serve(t, func(w http.ResponseWriter, r *http.Request) {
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
		f.put("gateway/clusters/c", cluster)
		f.put("gateway/routes/user", `{"path":"/user","cluster":"c"}`)
		f.put("gateway/routes/gone", route("/gone", address))
		f.put("gateway/routes/renamed", route("/same", address))
		f.get("/user")
		f.startCanary("a", "gateway/clusters/c", cluster, "gateway/routes/gone", "", "gateway/routes/renamed", "", "gateway/routes/new", route("/same", address))
		for _, path := range []string{"/user", "/user?fail", "/gone", "/same", "/plain", "/nothing", "/health/ready"} {
			f.put("app/x", path) // the counts outlive tables
			f.get(path)
		}
		var got []string
		report := f.gateway.CanaryReport(t.Context(), rollout.Question{Canary: "a"})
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
	hanging := serve(t, func(http.ResponseWriter, *http.Request) {
		close(arrived)
		<-release
	})
	f := startCanaryNode(t, "me", "")
	f.txn(kv.Put("gateway/config/tenancy", []byte(`{"pathPrefix":"/t"}`)), kv.Put("gateway/tenants/acme", []byte("{}")), kv.Put(canaryRoute, []byte(responds("old"))))
	f.startCanary("a", "gateway/tenants/acme", "", "gateway/routes/hangs", route("/hangs", hanging), "gateway/routes/thief", `{"path":"/shop","order":-1,"respond":{}}`)
	f.get("/t/acme/shop")
	f.get("/shop")
	var waiting sync.WaitGroup
	waiting.Go(func() { f.get("/hangs") })
	<-arrived
	counts := f.gateway.CanaryReport(t.Context(), rollout.Question{Canary: "a"}).Counts
	close(release)
	waiting.Wait()
	if tenant, displaced, hangs := counts["gateway/tenants/acme"], counts[canaryRoute], counts["gateway/routes/hangs"]; tenant.ClientErrors != 1 || displaced.Requests() != 2 || hangs.Unfinished() != 1 {
		t.Errorf("%d errors of the tenant, %d requests of the displaced route, %d unfinished; want 1, 2 and 1", tenant.ClientErrors, displaced.Requests(), hangs.Unfinished())
	}

	other := startWith(t, f.store, gateway.Options{NodeID: "other"})
	other.gateway.CanaryReport(t.Context(), rollout.Question{Canary: "a", Keys: []kv.Key{canaryRoute}})
	other.get("/shop")
	if c := other.gateway.CanaryReport(t.Context(), rollout.Question{Canary: "a"}).Counts[canaryRoute]; c.Requests() != 1 {
		t.Errorf("the baseline has counted %d requests of the route that the leader has named", c.Requests())
	}
}

func TestEjectionsEndWithTheCanary(t *testing.T) {
	picky := serve(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/shop" {
			w.WriteHeader(http.StatusBadGateway)
		}
	})
	f := startCanaryNode(t, "me", "")
	f.put("gateway/clusters/c", `{"destinations":{"a":"`+picky+`","b":"`+backend(t, "b")+`"},"health":{"passive":{"ejectFor":"1h"}}}`)
	f.put(canaryRoute, `{"path":"/shop","cluster":"c"}`)
	f.startCanary("a", canaryRoute, `{"path":"/shop","cluster":"c","pathPrefix":"/wrong"}`)
	for range 20 {
		f.get("/shop")
	}
	if got := f.gateway.CanaryReport(t.Context(), rollout.Question{Canary: "a"}).Failing; len(got) != 1 || got[0].Subject != canaryRoute || got[0].Address != picky || got[0].Old {
		t.Fatalf("failing: %+v", got)
	}
	f.txn(endCanary)
	testutil.Eventually(t, "the destination returns", func() bool { return len(f.gateway.FailedDestinations()) == 0 })
}
