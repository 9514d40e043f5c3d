package routing_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"grapevine/gateway"
	"grapevine/gateway/gatewaytest"
	"grapevine/gateway/spec"
	"grapevine/kv"
)

// details returns the detailed response of the readiness probe.
func details(f *gatewaytest.Fixture, status int) gateway.Readiness {
	f.T.Helper()
	a := f.Get("/health/ready?verbose")
	var r gateway.Readiness
	if err := json.Unmarshal([]byte(a.Body), &r); err != nil || a.StatusCode != status || a.Header.Get("Content-Type") != "application/json" {
		f.T.Fatalf("got %d %v %s", a.StatusCode, a.Header, a.Body)
	}
	return r
}

func TestRequiredClusters(t *testing.T) {
	t.Parallel()
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/booking", gatewaytest.Route("/booking", gatewaytest.Backend(t, "a")))
	f.Put("gateway/clusters/empty", `{"destinations":{"a":{"address":"http://127.0.0.1:1","weight":0}}}`)
	f.Put("gateway/clusters/draining", `{"destinations":{"a":{"address":"http://127.0.0.1:1","status":"draining"}}}`)
	f.Put("gateway/clusters/degraded", `{"destinations":{"a":{"address":"http://127.0.0.1:1","status":"degraded"}}}`)
	for _, row := range []struct {
		require string
		status  int
		reason  string
	}{
		{`{}`, 200, ""},
		{`{"require":["booking"]}`, 200, ""},
		{`{"require":["degraded"]}`, 200, ""},
		{`{"require":["book"]}`, 503, "book (there is no such cluster)"},
		{`{"require":["booking-v2"]}`, 503, "booking-v2 (there is no such cluster)"},
		{`{"require":["empty"]}`, 503, "empty (none of its destinations is healthy or degraded)"},
		{`{"require":["booking","draining"]}`, 503, "without a live destination: draining (none"},
		{`{"require":["booking","draining"],"policy":"any"}`, 200, ""},
		{`{"require":["gone","draining"],"policy":"any"}`, 503, "gone (there is no such cluster), draining"},
	} {
		f.Put("gateway/config/ready", row.require)
		if a := f.Get("/ready"); a.StatusCode != row.status || !strings.Contains(a.Body, row.reason) {
			t.Errorf("%s: %d %s", row.require, a.StatusCode, a.Body)
		}
		if r := details(f, row.status); !strings.Contains(r.Reason, row.reason) || (r.Status == "ready") != (row.status == 200) {
			t.Errorf("%s: %+v", row.require, r)
		}
		f.WantStatus("/alive", 200) // liveness does not depend on the clusters
	}
	// Maintenance of a required cluster is reported, but the node stays ready.
	f.Put("gateway/config/ready", `{"require":["booking"]}`)
	f.Maintain("booking", "enabled:true,until:2999-01-01T00:00:00Z")
	f.Maintain("", "on")
	r := details(f, 200)
	if len(r.Maintenance) != 2 || r.Maintenance[0].Cluster != "" || r.Maintenance[1].Until == nil || r.Require.Clusters[0].Live != 1 || r.Table.Routes != 1 {
		t.Errorf("got %+v", r)
	}
	if a := f.Get("/ready", "Host: h", "Accept: application/json"); !strings.Contains(a.Body, `"policy":"all"`) {
		t.Errorf("with Accept: application/json: %s", a.Body)
	}
	for _, plain := range []string{"/ready", "/ready?verbose=0", "/ready?verbosely"} {
		if a := f.WantStatus(plain, 200); a.Body != "{\"status\":\"ready\"}\n" {
			t.Errorf("%s: %s", plain, a.Body)
		}
	}
	f.Gateway.Drain()
	if r := details(f, 503); !r.Draining || r.Reason != "the node is draining" {
		t.Errorf("got %+v", r)
	}
	f.WantStatus("/alive", 200)
}

// An announced instance with the status unhealthy doesn't satisfy a required cluster.
func TestRequiredInstanceIsUnhealthy(t *testing.T) {
	f := gatewaytest.Start(t, "")
	a := gatewaytest.AnnounceTo(t, f)
	f.Put("gateway/config/ready", `{"require":["r"]}`)
	for _, status := range []string{"unhealthy", "healthy", "unhealthy", "degraded"} {
		a.Announce("r/a", "/r", "http://127.0.0.1:1", "status", fmt.Sprintf("%q", status))
		want := 200
		if status == "unhealthy" {
			want = 503
		}
		f.WantStatus("/ready", want)
	}
}

// A node that is waiting for the cluster's configuration is alive but not ready. If it also drains, that is the
// reported reason.
func TestNotReadyWhileWaiting(t *testing.T) {
	store, err := kv.Open(kv.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { store.Close() })
	var waits atomic.Value
	waits.Store("it has not joined its cluster")
	f := gatewaytest.StartWith(t, store, gateway.Options{Waiting: func() string { return waits.Load().(string) }})
	if r := details(f, 503); r.Reason != "it has not joined its cluster" || r.Draining {
		t.Errorf("got %+v", r)
	}
	f.WantStatus("/ready", 503).WantProblem(t, 503, "not_ready")
	f.WantStatus("/alive", 200)
	waits.Store("")
	f.WantStatus("/ready", 200)
	waits.Store("again")
	f.Gateway.Drain()
	if r := details(f, 503); r.Reason != "the node is draining" {
		t.Errorf("got %+v", r)
	}
}

// A node is unready while all destinations of a required cluster are unhealthy.
func TestRequiredClusterBecomesUnhealthy(t *testing.T) {
	t.Parallel()
	var ill atomic.Bool
	address := gatewaytest.Serve(t, func(w http.ResponseWriter, _ *http.Request) {
		if ill.Load() {
			w.WriteHeader(500)
		}
	})
	f := gatewaytest.Start(t, "")
	f.Put("gateway/clusters/booking", `{"destinations":{"a":"`+address+`"},"health":{"active":{"path":"/alive","interval":"1s","timeout":"1s","healthyAfter":1,"unhealthyAfter":1}}}`)
	f.Put("gateway/routes/booking", `{"path":"/booking","cluster":"booking"}`)
	f.Put("gateway/config/ready", `{"require":["booking"]}`)
	f.WantStatus("/ready", 200)
	for _, now := range []bool{true, false} {
		ill.Store(now)
		status := map[bool]int{true: 503, false: 200}[now]
		for deadline := time.Now().Add(gatewaytest.WaitTimeout); f.Get("/ready").StatusCode != status; <-time.After(20 * time.Millisecond) {
			if time.Now().After(deadline) {
				t.Fatalf("destinations unhealthy: %v, but readiness doesn't follow", now)
			}
		}
	}
}

func TestRequiredClusterWithoutActiveChecksHasANotice(t *testing.T) {
	t.Parallel()
	f := gatewaytest.Start(t, "")
	address := gatewaytest.Backend(t, "a")
	f.Put("gateway/routes/shop", gatewaytest.Route("/shop", address))
	f.Put("gateway/routes/other", gatewaytest.Route("/other", address))
	asks := func(found []spec.Fault) bool {
		return strings.Contains(fmt.Sprint(found), "set health.active in gateway/clusters/shop")
	}
	onWrite := func(key kv.Key, value string) bool {
		return asks(f.LintWrite(kv.Put(key, []byte(value))))
	}
	const required, checked = `{"require":["shop"]}`, `{"health":{"active":{}}}`
	if !onWrite("gateway/config/ready", required) || asks(f.Gateway.Table().Lint()) {
		t.Error("only the write of ready.require must have the notice")
	}
	f.Put("gateway/config/ready", required)
	if !asks(f.Gateway.Table().Lint()) || onWrite("gateway/clusters/shop", checked) || onWrite("gateway/routes/other", gatewaytest.Route("/o", address)) {
		t.Error("only lint must have the notice")
	}
	f.Put("gateway/clusters/shop", checked)
	if asks(f.Gateway.Table().Lint()) || !onWrite("gateway/clusters/shop", `{}`) {
		t.Error("only the removal of the checks must have the notice")
	}
}
