package backends_test

import (
	"fmt"
	"math"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"grapevine/gateway/auth/block"
	"grapevine/gateway/gatewaytest"
	"grapevine/gateway/spec"
	"grapevine/gateway/upstream"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

const (
	holdKey  = "gateway/maintenance/c"
	holdLong = `{"enabled":true,"hold":"5m","grace":"0s"}`
)

func awaitWaiting(f *gatewaytest.Fixture, want int64) {
	f.T.Helper()
	testutil.Eventually(f.T, fmt.Sprint(want, " requests wait"), func() bool { return f.Gateway.Table().Maintenance()[0].Waiting == want })
}

func clusterAt(address, more string) string {
	return fmt.Sprintf(`{"destinations":{"a":%q}%s}`, address, more)
}

// One request is at the backend when the window begins, and the end of its grace period shows that the others have survived it.
func TestHeldRequestsGoToTheNewDestination(t *testing.T) {
	t.Parallel()
	const queue = `,"maxConnections":1,"queue":{"timeout":"1h"}`
	for name, test := range map[string]struct{ cluster, route string }{
		"plain":           {},
		"breaker":         {cluster: `,"maxConcurrent":5,"resilience":{"circuitBreaker":{"failureThreshold":1,"minimumThroughput":2}}`},
		"cache":           {route: `,"cache":{"duringMaintenance":true}`},
		"queue":           {cluster: queue},
		"queue and cache": {cluster: queue, route: `,"cache":{}`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSlowBackends(t)
			f := startQueue(t, clusterAt(s.start("old"), test.cluster), test.route)
			inFlight := f.Begin("/1")
			s.next("old/1")
			var held []func() gatewaytest.Answer
			if test.cluster == queue {
				held = append(held, f.Begin("/2"))
				f.AwaitMetric(t, queueWaiting, 1)
			}
			f.Put(holdKey, `{"enabled":true,"hold":"5m","grace":"1h"}`)
			held = append(held, f.Begin("/3"), f.Begin("/4"))
			awaitWaiting(f, int64(len(held)))
			f.Put(holdKey, holdLong)
			inFlight().WantProblem(t, 503, "maintenance")
			testutil.Eventually(t, "the cluster is idle", func() bool { return f.Gateway.Table().InFlight("c") == 0 })

			f.Txn(kv.Put("gateway/clusters/c", []byte(clusterAt(gatewaytest.Backend(t, "new"), test.cluster))), kv.Delete(holdKey))
			wantStatuses(t, 200, held...)
		})
	}
}

// The regular checks are an hour apart, and so have not noticed the restart. Two of the three backends never finish starting.
func TestHeldRequestsWaitForTheHealthCheck(t *testing.T) {
	t.Parallel()
	var failingChecks [3]atomic.Int32
	var addresses []any
	for i := range failingChecks {
		addresses = append(addresses, gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
			if failingChecks[i].Load() <= 0 {
				return
			}
			w.WriteHeader(http.StatusServiceUnavailable)
			if r.URL.Path == "/up" {
				failingChecks[i].Add(-1)
			} else {
				t.Errorf("backend %d got a request while it was starting", i)
			}
		}))
	}
	const cluster = `{"destinations":{"a":%q,"b":%q,"c":%q},"health":{"active":{"path":"/up","interval":"1h","timeout":"5m"}}}`
	f := startQueue(t, fmt.Sprintf(cluster, addresses...), "")
	testutil.Eventually(t, "the first checks have passed", func() bool {
		c, _ := f.Gateway.Table().Cluster("c")
		return !slices.ContainsFunc(c.Destinations, func(d upstream.ForwardDestination) bool { return d.Health != "healthy" })
	})
	f.Put(holdKey, holdLong)
	held := []func() gatewaytest.Answer{f.Begin("/1"), f.Begin("/2"), f.Begin("/3")}
	awaitWaiting(f, 3)
	for i, count := range []int32{2, math.MaxInt32, math.MaxInt32} {
		failingChecks[i].Store(count)
	}
	f.Delete(holdKey)
	wantStatuses(t, 200, held...)
}

func TestWhatEndsAHeldRequest(t *testing.T) {
	t.Parallel()
	type fixture = *gatewaytest.Fixture
	for name, test := range map[string]struct {
		want int
		do   func(fixture)
	}{
		"until": {200, func(f fixture) {
			f.Put(holdKey, fmt.Sprintf(`{"enabled":true,"hold":"5m","until":%q}`, time.Now().Add(time.Second).UTC().Format(time.RFC3339)))
		}},
		"allow":             {200, func(f fixture) { f.Put(holdKey, `{"enabled":true,"hold":"5m","allow":["127.0.0.1/32"]}`) }},
		"its time":          {503, func(f fixture) { f.Put(holdKey, `{"enabled":true,"hold":"100ms"}`) }},
		"no more hold":      {503, func(f fixture) { f.Put(holdKey, `{"enabled":true}`) }},
		"the whole gateway": {503, func(f fixture) { f.Put("gateway/maintenance", `{"enabled":true}`) }},
		"a local window": {503, func(f fixture) {
			gatewaytest.MustSucceed(f.T, f.Gateway.BeginLocal("c", []byte(`{"enabled":true}`), ""))
		}},
		"a stop": {503, func(f fixture) { f.Gateway.Drain() }},
		"a block": {403, func(f fixture) {
			f.Txn(block.Entry{Until: time.Now().Add(time.Hour)}.Put(netip.MustParsePrefix("127.0.0.1/32")))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := startQueue(t, clusterAt(gatewaytest.Backend(t, "a"), ""), "")
			f.Put(holdKey, holdLong)
			held := f.Begin("/")
			awaitWaiting(f, 1)
			test.do(f)
			wantStatuses(t, test.want, held)
			f.WantStatus("/", test.want)
		})
	}
}

func TestHoldComesAfterAccessChecksAndEndsAtADeadline(t *testing.T) {
	t.Parallel()
	f := startQueue(t, clusterAt(gatewaytest.Backend(t, "a"), ""), "")
	f.Put("gateway/requirements/office", `{"clusters":["c"],"paths":["/admin"],"ipAllowList":["10.0.0.0/8"]}`)
	f.Put(holdKey, holdLong)
	f.Get("/admin").WantProblem(t, 403, "requirement_unmet")
	if got := f.GrpcStatus("/call", nil, "Grpc-Timeout: 20m"); !strings.HasPrefix(got, "4") {
		t.Errorf("a call with a deadline got %s", got)
	}
}

func TestHeldRequestMovesToNoProtectedBackend(t *testing.T) {
	t.Parallel()
	protected := gatewaytest.Serve(t, func(http.ResponseWriter, *http.Request) { t.Error("the protected backend has got the request") })
	f := startQueue(t, clusterAt(gatewaytest.Backend(t, "a"), ""), "")
	f.Put("gateway/clusters/billing", clusterAt(protected, ""))
	f.Put("gateway/requirements/office", `{"clusters":["billing"],"ipAllowList":["10.0.0.0/8"]}`)
	f.Put(holdKey, holdLong)
	held := f.Begin("/")
	awaitWaiting(f, 1)
	f.Put("gateway/clusters/c", clusterAt(protected, ""))
	f.Delete(holdKey)
	held().WantProblem(t, 503, "maintenance")
}

func TestRouteKeepsHoldingDuringAHeldMaintenance(t *testing.T) {
	t.Parallel()
	f := startQueue(t, clusterAt(testutil.RefusingURL(), `,"maxConcurrent":1`), `,"hold":"5m"`)
	held := f.Begin("/")
	f.AwaitMetric(t, `grapevine_upstream_held_total{cluster="c"}`, 1)
	f.Put(holdKey, `{"enabled":true,"hold":"5m","grace":"1h"}`)
	awaitWaiting(f, 1)
	f.Put("gateway/clusters/c", clusterAt(gatewaytest.Backend(t, "a"), `,"maxConcurrent":1`))
	f.Delete(holdKey)
	wantStatuses(t, 200, held)
}

func TestNewRequestsWaitWithHeldOnesForTheInstance(t *testing.T) {
	t.Parallel()
	const heldTotal = `grapevine_upstream_held_total{cluster="c"}`
	f := startQueue(t, `{}`, "")
	f.Put(holdKey, holdLong)
	held := f.Begin("/")
	awaitWaiting(f, 1)
	f.Delete(holdKey)
	f.AwaitMetric(t, heldTotal, 1)
	later := f.Begin("/")
	f.AwaitMetric(t, heldTotal, 2)
	f.Put("gateway/clusters/c", clusterAt(gatewaytest.Backend(t, "a"), ""))
	wantStatuses(t, 200, held, later)

	f.Put("gateway/clusters/c", `{}`)
	f.Get("/").WantProblem(t, 503, "no_destination")
}

// The instance appears only after the end of the window.
func TestHeldRequestsAreLimitedAndReleasedGradually(t *testing.T) {
	f := startQueue(t, `{}`, "")
	f.Put(holdKey, holdLong)
	var held []func() gatewaytest.Answer
	for range 10 {
		for range 100 {
			held = append(held, f.Begin("/"))
		}
		awaitWaiting(f, int64(len(held)))
	}
	f.Get("/").WantProblem(t, 503, "maintenance")

	began := time.Now()
	f.Delete(holdKey)
	var active atomic.Int64
	backend := gatewaytest.Serve(t, func(http.ResponseWriter, *http.Request) {
		defer active.Add(-1)
		got := active.Add(1)
		if allowed := 64 + 32*int64(time.Since(began)/time.Second); got > allowed {
			t.Errorf("the backend has %d requests at once, want at most %d", got, allowed)
		}
		time.Sleep(50 * time.Millisecond)
	})
	f.Put("gateway/clusters/c", clusterAt(backend, ""))
	wantStatuses(t, 200, held...)
}

func TestWholeGatewayCannotHold(t *testing.T) {
	_, err := spec.Decode("gateway/maintenance", []byte(holdLong), spec.FormJSON)
	testutil.ErrorContains(t, err, "hold", "only for the maintenance of a cluster")
}
