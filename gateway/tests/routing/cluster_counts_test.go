package routing_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"testing"

	"grapevine/gateway"
	"grapevine/gateway/gatewaytest"
	"grapevine/internal/testing/porttest"
	"grapevine/internal/testing/testseed"
	"grapevine/internal/testing/testutil"
)

// ledger has the backends' own counts of their final responses, by cluster and status class.
type ledger struct {
	mu      sync.Mutex
	counts  map[string][6]uint64
	retried map[string]bool
}

func (l *ledger) add(cluster string, status int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	counts := l.counts[cluster]
	counts[status/100]++
	l.counts[cluster] = counts
}

// backend responds with the status that the request names for its cluster. The first attempt of a request with
// X-Retry gets 502.
func (l *ledger) backend(t *testing.T, cluster string) string {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		id := r.Header.Get("X-Retry")
		l.mu.Lock()
		first := id != "" && !l.retried[id]
		l.retried[id] = true
		l.mu.Unlock()
		if first {
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		status, err := strconv.Atoi(r.Header.Get("X-Status-" + cluster))
		if err != nil {
			status = http.StatusOK
		}
		l.add(cluster, status)
		w.Header().Set("Cache-Control", r.Header.Get("X-Lifetime"))
		w.WriteHeader(status)
	}))
	t.Cleanup(server.Close)
	return server.URL
}

func byClass(c gateway.RequestCounts) [6]uint64 {
	return [6]uint64{2: c.Status2xx, 3: c.Status3xx, 4: c.Status4xx, 5: c.Errors}
}

func countsByCluster(f *gatewaytest.Fixture) map[string][6]uint64 {
	all := map[string][6]uint64{}
	for use, c := range f.Gateway.Table().ClusterCounts {
		sum := all[use.Cluster]
		for class, n := range byClass(c) {
			sum[class] += n
		}
		all[use.Cluster] = sum
	}
	return all
}

func TestGeneratedCountsOfClustersMatchTheirBackends(t *testing.T) {
	random := rand.New(rand.NewPCG(testseed.First(t), 0))
	pick := func(from ...string) string { return from[random.IntN(len(from))] }
	f := gatewaytest.Start(t, "")
	l := &ledger{counts: map[string][6]uint64{}, retried: map[string]bool{}}
	for _, id := range []string{"stable", "own", "shadow", "auth"} {
		f.Put("gateway/clusters/"+id, fmt.Sprintf(`{"destinations":{"a":%q}}`, l.backend(t, id)))
	}
	f.Put("gateway/clusters/trial", fmt.Sprintf(`{"destinations":{"dead":%q,"b":%q}}`, "http://"+porttest.Reserve(t), l.backend(t, "trial")))
	f.Put("gateway/clusters/queued", fmt.Sprintf(`{"destinations":{"a":%q},"maxConnections":1,"queue":{"timeout":"5m"}}`, l.backend(t, "queued")))
	f.Put("gateway/clusters/empty", `{}`)
	f.Put("gateway/config/tenancy", `{"resolvers":["path"]}`)
	f.Put("gateway/tenants/acme", `{"clusters":{"stable":"own"}}`)
	backends := fmt.Sprintf(`"backends":[%q]`, l.backend(t, "r"))
	const retry = `,"retry":{"attempts":1,"on":["502"]}`
	configure := func(feature string) {
		split := fmt.Sprintf(`"split":[{"cluster":"stable","weight":%d},{"cluster":"trial","weight":%d},{"cluster":"queued","weight":%d},{"cluster":"empty","weight":%d}]`,
			1+random.IntN(3), random.IntN(4), random.IntN(3), random.IntN(2))
		f.Put("gateway/routes/r", `{"path":"/r",`+pick(split, split, split, backends, `"cluster":"stable"`, `"cluster":"trial"`)+feature+`}`)
		if faults := f.Gateway.Table().Faults(); len(faults) > 0 {
			t.Fatal(faults)
		}
	}
	const cache = `,"cache":{}`
	features := []string{
		"", retry, cache, `,"mirror":{"cluster":"shadow","percent":100}`, `,"forwardAuth":{"cluster":"auth"}`,
		`,"credentials":{"apiKey":{}}`, "," + gatewaytest.Injected(`"status":503`),
	}
	var clients [6]uint64
	receive := func(a gatewaytest.Answer) {
		clients[a.StatusCode/100]++
		if strings.Contains(a.Body, "no_destination") {
			l.add("empty", a.StatusCode)
		}
	}
	for round := range 6 * len(features) {
		feature := features[round%len(features)]
		configure(feature)
		var pending []func() gatewaytest.Answer
		for i := range 10 {
			fields := []string{"X-Lifetime: " + pick("no-store", "max-age=3600", "max-age=0, stale-if-error=3600")}
			for _, id := range []string{"stable", "trial", "queued", "own", "shadow", "r"} {
				fields = append(fields, "X-Status-"+id+": "+pick("200", "200", "302", "404", "500"))
			}
			if feature == retry && i == 0 { // more could exhaust the budget
				fields = append(fields, fmt.Sprint("X-Retry: ", round))
			}
			end := f.Begin(fmt.Sprint(pick("", "/t/acme"), "/r?", round), fields...)
			if feature == cache { // concurrent clients would share an error of the empty cluster
				receive(end())
			} else {
				pending = append(pending, end)
			}
			if i == 5 {
				configure(feature)
			}
		}
		for _, end := range pending {
			receive(end())
		}
	}
	var got, want map[string][6]uint64
	defer func() { t.Logf("gateway:  %v\nbackends: %v", got, want) }()
	testutil.Eventually(t, "each cluster has the counts of its backends", func() bool {
		l.mu.Lock()
		defer l.mu.Unlock()
		got, want = countsByCluster(f), maps.Clone(l.counts)
		return maps.Equal(got, want)
	})
	testutil.Eventually(t, "the route has the counts of its clients", func() bool { return byClass(maps.Collect(f.Gateway.Table().AllRequestCounts)["r"]) == clients })
}

func TestRouteKeepsTheCountsOfDeletedClusters(t *testing.T) {
	f := gatewaytest.Start(t, "")
	const releases = 30
	for i := range releases {
		f.Put(fmt.Sprint("gateway/clusters/v", i), `{}`)
		f.Put("gateway/routes/r", fmt.Sprintf(`{"path":"/r","cluster":"v%d"}`, i))
		f.Get("/r")
		f.Delete(fmt.Sprint("gateway/clusters/v", i))
	}
	f.AwaitMetric(t, `grapevine_requests_total{class="5xx",route="r"}`, releases)
	if got := maps.Collect(f.Gateway.Table().AllRequestCounts)["r"].Reasons.Failed; got["no_destination"] != releases {
		t.Errorf("got the reasons %v", got)
	}
	if kept := countsByCluster(f); len(kept) > releases/2 {
		t.Errorf("the route still has the counts of %d clusters", len(kept))
	}
}

func TestMetricsByClusterStayWithinTheLimit(t *testing.T) {
	f := gatewaytest.StartWith(t, gatewaytest.NewStore(t), gateway.Options{MaxMetricIDs: 1})
	f.Put("gateway/clusters/canary", `{}`)
	f.Put("gateway/clusters/stable", `{"destinations":{"a":"`+gatewaytest.Backend(t, "stable")+`"}}`)
	f.Put("gateway/routes/plain", `{"path":"/plain","cluster":"stable"}`)
	f.Get("/plain") // it needs no series
	setWeights(f, 1, 1, "}]}")
	const canary = `grapevine_upstream_requests_total{class="5xx",cluster="canary",kind="client",route="r"}`
	const other = `grapevine_upstream_requests_total{class="2xx",cluster="(other)",kind="(other)",route="(other)"}`
	for n := 1.0; n <= 3; n++ {
		f.Get("/r")
		f.Get("/r")
		f.WantMetric(canary, n)
		f.WantMetric(other, n)
	}
	f.Delete("gateway/routes/r")
	f.WantMetric(other, 3)
	if _, there := f.Metric(canary); there {
		t.Error("a deleted route still has its series")
	}
}
