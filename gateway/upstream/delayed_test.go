package upstream

import (
	"fmt"
	"log/slog"
	"maps"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	promtest "github.com/prometheus/client_golang/prometheus/testutil"

	"grapevine/gateway/exchange"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/internal/testing/defaultstest"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

// delayed is an upstream without a network. It answers with a status after a delay.
type delayed struct {
	takes  time.Duration
	status int
	had    []time.Duration // the timeout of each attempt
	at     []time.Time     // when each attempt came
}

func (d *delayed) RoundTrip(x *exchange.Exchange, b bounds) error {
	d.had, d.at = append(d.had, b.Timeout), append(d.at, time.Now())
	if d.takes > b.Timeout {
		<-time.After(b.Timeout)
		return &exchange.AttemptError{Phase: exchange.PhaseTimeout, Err: exchange.ErrTimeout}
	}
	<-time.After(d.takes)
	x.Response.Status = d.status
	return nil
}

func (d *delayed) Close() {}

func (d *delayed) Drain(func(net.Addr) bool) int { return 0 }

// fixture forwards the requests for /ID as the route with that id says.
type fixture struct {
	t        *testing.T
	store    *kv.Store
	registry *Registry
	log      *testutil.Log
	plan     *plan.Plan
	clusters map[*plan.Cluster]*Cluster
}

func newFixture(t *testing.T) *fixture {
	store, err := kv.Open(kv.Options{})
	if err != nil {
		t.Fatal(err)
	}
	log := new(testutil.Log)
	f := &fixture{t: t, store: store, log: log, registry: NewRegistry(Options{Logger: slog.New(slog.NewTextHandler(log, nil))})}
	t.Cleanup(func() {
		f.registry.Close()
		store.Close()
	})
	return f
}

// withFakeTime runs a test in fake time. Its destinations are http://10.0.0.1, http://10.0.0.2 and so on.
func withFakeTime(t *testing.T, test func(t *testing.T, f *fixture), destinations ...*delayed) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		for i, d := range destinations {
			address := spec.Address(fmt.Sprintf("http://10.0.0.%d", i+1))
			f.registry.pool(address, nil, "", socketConfined).created.Store(&poolClient{upstream: d})
		}
		test(t, f)
	})
}

// cluster returns the live cluster with an id, or nil.
func (f *fixture) cluster(id string) *Cluster {
	for planned, c := range f.clusters {
		if planned.ID == id {
			return c
		}
	}
	return nil
}

// rebuild replaces all clusters.
func (f *fixture) rebuild() {
	f.plan = plan.New(nil, defaultstest.AddTo(f.t, new(spec.File)), f.store.View(), plan.Environment{LastGood: func(kv.Key) *plan.Version { return nil }})
	f.registry.SetDefaults(f.plan.Settings.Defaults)
	built := map[*plan.Cluster]*Cluster{}
	for _, v := range f.plan.Results.Under("") {
		planned := v.Cluster
		if v.Route != nil {
			planned = f.plan.Resolve(v.Route.Cluster)
		}
		if planned != nil && built[planned] == nil {
			built[planned] = f.registry.Build(f.plan, planned, f.cluster(planned.ID))
		}
	}
	f.registry.Settle(slices.Collect(maps.Values(built)), slices.Collect(maps.Values(f.clusters)))
	f.clusters = built
}

func (f *fixture) put(key kv.Key, value string) {
	f.t.Helper()
	f.apply(kv.Put(key, []byte(value)))
}

// setDefaults takes gateway/config/defaults as an operator writes it.
func (f *fixture) setDefaults(value string) {
	f.t.Helper()
	decoded, err := spec.Decode(spec.DefaultsKey, []byte(value), spec.FormAuto)
	if err != nil {
		f.t.Fatal(err)
	}
	f.put(spec.DefaultsKey, string(decoded.JSON))
}

func (f *fixture) apply(op kv.Op) {
	f.t.Helper()
	commit, _, err := f.store.View().Resolve(kv.Txn{Then: []kv.Op{op}})
	if err == nil && len(commit.Effects) > 0 {
		err = f.store.Merge(commit)
	}
	if err != nil {
		f.t.Fatal(err)
	}
	f.rebuild()
}

// get sends a GET request and returns the status of the response.
func (f *fixture) get(target string) int {
	status, _ := f.getWhen(target)
	return status
}

// getWhen also returns Retry-After.
func (f *fixture) getWhen(target string) (status int, retryAfter string) {
	x := new(exchange.Exchange)
	x.Reset(f.t.Context())
	x.Request.Method, x.Request.Target, x.Request.Authority = "GET", []byte(target), []byte("h")
	route := f.plan.Results.Get(plan.RoutePrefix + target[1:]).Route
	f.clusters[f.plan.Resolve(route.Cluster)].Forward(x, new(NewPolicy(f.plan.Settings, route, route.Cluster.Policy)))
	defer x.Finish(nil)
	return x.Response.Status, string(x.Response.Fields.Get("Retry-After"))
}

// With latency balancing, a slow or failing destination gets only one request, which is enough to measure it.
// The measured latency is kept when the cluster changes.
func TestLatencyAvoidsSlowAndFailingDestinations(t *testing.T) {
	for name, bad := range map[string]*delayed{
		"slow":    {takes: 500 * time.Millisecond, status: 200},
		"failing": {status: 503},
	} {
		good := &delayed{takes: time.Millisecond, status: 200}
		withFakeTime(t, func(t *testing.T, f *fixture) {
			f.put("gateway/routes/r", `{"path":"/r","cluster":"c"}`)
			for i, description := range []string{"first", "changed"} {
				f.put("gateway/clusters/c", fmt.Sprintf(`{"loadBalancing":"latency","description":%q,"destinations":{"bad":"http://10.0.0.1",
					"good":"http://10.0.0.2"},"health":{"passive":{"consecutiveFailures":100}}}`, description))
				for range 40 {
					f.get("/r")
				}
				if len(bad.had) != 1 || len(good.had) != 40*(i+1)-1 {
					t.Errorf("%s: %d requests at the %s destination, %d at the good one; want 1 and the rest", description, len(bad.had), name, len(good.had))
				}
			}
		}, bad, good)
	}
}

// All attempts together take no longer than the route's timeout: the last attempt gets the remaining time.
func TestRetryWithinTimeout(t *testing.T) {
	const ms = time.Millisecond
	a, b := &delayed{takes: time.Hour}, &delayed{takes: time.Hour}
	withFakeTime(t, func(t *testing.T, f *fixture) {
		f.put("gateway/routes/r", `{"path":"/r","timeout":"500ms","backends":["http://10.0.0.1","http://10.0.0.2"],
			"retry":{"attempts":5,"on":["timeout"],"perTryTimeout":"400ms"}}`)
		began := time.Now()
		if got, took := f.get("/r"), time.Since(began); got != 504 || took != 500*ms {
			t.Errorf("%d after %v; want 504 after 500ms", got, took)
		}
		had := slices.Concat(a.had, b.had)
		if slices.Sort(had); !slices.Equal(had, []time.Duration{100 * ms, 400 * ms}) {
			t.Errorf("the attempts' timeouts were %v; want 400ms and the remaining 100ms", had)
		}
	}, a, b)
}

// After each destination was tried, they are tried again in the same order, with growing pauses.
func TestRetryPauses(t *testing.T) {
	const ms = time.Millisecond
	a, b := &delayed{takes: ms, status: 503}, &delayed{takes: ms, status: 503}
	withFakeTime(t, func(t *testing.T, f *fixture) {
		f.put("gateway/routes/r", `{"path":"/r","backends":["http://10.0.0.1","http://10.0.0.2"],"retry":{"attempts":5,"on":["503"]}}`)
		if got := f.get("/r"); got != 503 || len(a.at) != 3 || len(b.at) != 3 {
			t.Fatalf("%d after %d and %d attempts; want 503 after 3 each", got, len(a.at), len(b.at))
		}
		if b.at[0].Before(a.at[0]) { // the rotation starts at random
			a, b = b, a
		}
		for i, longest := range []time.Duration{50 * ms, 100 * ms} {
			if pause := a.at[i+1].Sub(b.at[i].Add(ms)); pause < longest/2 || pause > longest {
				t.Errorf("pause %d took %v; want %v to %v", i, pause, longest/2, longest)
			}
		}
		for i := range a.at {
			if between := b.at[i].Sub(a.at[i]); between != ms {
				t.Errorf("the second destination was tried %v after the first, want %v", between, ms)
			}
		}
	}, a, b)
}

// The breaker of a failing cluster refuses requests for a while. Other clusters are not affected. The breaker
// stays open if other keys or the cluster's destinations change.
func TestBreaker(t *testing.T) {
	t.Parallel()
	bad, good := &delayed{status: 503}, &delayed{status: 200}
	withFakeTime(t, func(t *testing.T, f *fixture) {
		const cluster = `{"destinations":{%s},"health":{"passive":{"enabled":false}},"resilience":{"circuitBreaker":` +
			`{"failureThreshold":3,"minimumThroughput":3,"breakDuration":"3s"}}}`
		f.put("gateway/clusters/booking", fmt.Sprintf(cluster, `"a":"http://10.0.0.1"`))
		f.put("gateway/clusters/billing", fmt.Sprintf(cluster, `"a":"http://10.0.0.2"`))
		for route, cluster := range map[kv.Key]string{"booking": "booking", "other": "booking", "billing": "billing"} {
			f.put("gateway/routes/"+route, fmt.Sprintf(`{"path":"/%s","cluster":%q}`, route, cluster))
		}
		for range 3 {
			if got := f.get("/booking"); got != 503 {
				t.Fatalf("got %d; want the destination's response", got)
			}
		}
		refused := func(path, after string) {
			t.Helper()
			if status, retryAfter := f.getWhen(path); status != 503 || retryAfter != after || len(bad.at) != 3 {
				t.Errorf("%s: %d, Retry-After %q, %d attempts in all; want 503, %s and 3", path, status, retryAfter, len(bad.at), after)
			}
		}
		refused("/booking", "3")
		refused("/other", "3") // it is the cluster's breaker, not the route's
		<-time.After(1500 * time.Millisecond)
		f.put("gateway/routes/more", `{"path":"/more","cluster":"booking"}`)
		f.put("gateway/clusters/booking", fmt.Sprintf(cluster, `"a":"http://10.0.0.1","b":"http://10.0.0.2"`))
		refused("/booking", "2")
		if got := f.get("/billing"); got != 200 {
			t.Errorf("another cluster responds with %d", got)
		}
		bad.status = 200
		<-time.After(1501 * time.Millisecond)
		for range 2 {
			if got := f.get("/booking"); got != 200 {
				t.Errorf("after the breaker's pause: %d", got)
			}
		}
		const rejected = "grapevine_breaker_rejected_total"
		want := `# HELP ` + rejected + ` Requests refused with 503 by the circuit breaker.
# TYPE ` + rejected + ` counter
` + rejected + `{cluster="booking"} 3
# HELP grapevine_breaker_transitions_total State changes of a cluster's circuit breaker, by new state.
# TYPE grapevine_breaker_transitions_total counter
grapevine_breaker_transitions_total{cluster="booking",to="closed"} 1
grapevine_breaker_transitions_total{cluster="booking",to="half-open"} 1
grapevine_breaker_transitions_total{cluster="booking",to="open"} 1
`
		if err := promtest.CollectAndCompare(f.registry.Collector(), strings.NewReader(want), rejected, "grapevine_breaker_transitions_total"); err != nil {
			t.Error(err)
		}
		for _, key := range []kv.Key{"routes/booking", "routes/other", "routes/more", "clusters/booking"} {
			f.apply(kv.Delete("gateway/" + key))
		}
		if n := promtest.CollectAndCount(f.registry.Collector(), rejected, "grapevine_breaker_state", "grapevine_breaker_transitions_total"); n != 0 {
			t.Errorf("%d series of a removed cluster are left", n)
		}
	}, bad, good)
}
