package routing_test

import (
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"grapevine/gateway/exchange"
	"grapevine/gateway/gatewaytest"
)

// Explain takes the node's state into account: maintenance, breakers, health and splits.
func TestExplainState(t *testing.T) {
	f := gatewaytest.Start(t, "")
	failing := gatewaytest.Serve(t, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(503); io.WriteString(w, "no") })
	f.Put("gateway/clusters/good", `{"destinations":{"a":"`+gatewaytest.Backend(t, "a")+`","b":{"address":"`+gatewaytest.Backend(t, "b")+`","status":"draining"}},"affinity":{"cookie":"c"}}`)
	f.Put("gateway/clusters/bad", `{"destinations":{"a":"`+failing+`"},"resilience":{"circuitBreaker":{"failureThreshold":2,"minimumThroughput":2}}}`)
	f.Put("gateway/routes/good", `{"path":"/good","cluster":"good"}`)
	f.Put("gateway/routes/bad", `{"path":"/bad","cluster":"bad"}`)
	f.Put("gateway/routes/split", `{"path":"/split","split":[{"cluster":"good","weight":1},{"cluster":"bad","weight":0,"headers":[{"name":"X-Canary","value":"1"}]}]}`)
	f.Put("gateway/routes/hello", `{"path":"/hello","respond":{"status":200}}`)

	e := f.ExplainRequest("GET /good")
	if d := e.Forward.Destinations; e.Status != 0 || e.Forward.Chosen != d[0].Address || d[0].Use != "yes" || d[1].Use != "no" || d[1].Status != "draining" || e.Forward.Breaker != nil {
		t.Errorf("well: %+v %+v", e, e.Forward)
	}
	for range 3 {
		f.Get("/bad")
	}
	e = f.ExplainRequest("GET /bad")
	if b := e.Forward.Breaker; e.Status != 503 || e.Code != "circuit_open" || b.State != "open" || b.OpenForMs <= 0 {
		t.Errorf("breaker: %+v %+v", e, b)
	}
	e = f.ExplainRequest("GET /split\nX-Canary: 1")
	if s := e.Split; len(s) != 2 || s[0].Chosen || !s[1].Chosen || !s[1].Conditional || e.Code != "circuit_open" {
		t.Errorf("split: %+v", e)
	}

	f.Maintain("good", "enabled:true,reason:deploy,allow:10.0.0.0/8")
	e = f.ExplainRequest("GET /good")
	if len(e.Maintenance) != 1 || e.Status != 503 || e.Code != "maintenance" || e.Route != "good" || !strings.Contains(e.Detail, "cluster good is under maintenance") {
		t.Errorf("maintenance: %+v", e)
	}
	q := gatewaytest.Question("GET /good")
	q.Client = netip.MustParseAddr("10.1.2.3")
	if e, _ := f.Gateway.Table().Explain(q); e.Status != 0 || len(e.Maintenance) != 1 {
		t.Errorf("an allowed client: %+v", e)
	}
	if e = f.ExplainRequest("GET /split"); e.Code != "maintenance" || !e.Split[0].Maintenance {
		t.Errorf("split under maintenance: %+v", e)
	}
	if e = f.ExplainRequest("GET /hello"); e.Status != 200 || e.Maintenance != nil {
		t.Errorf("another: %+v", e)
	}
	f.Maintain("", "on")
	if e = f.ExplainRequest("GET /hello"); e.Status != 503 || e.Code != "maintenance" || !strings.Contains(e.Detail, "the whole gateway") {
		t.Errorf("all: %+v", e)
	}
	if e = f.ExplainRequest("GET /alive"); e.Status != 200 {
		t.Errorf("a probe: %+v", e)
	}
	// Explain changes no counters.
	if row := f.Gateway.Table().Maintenance()[0]; row.TurnedAway != 0 {
		t.Errorf("got %+v", row)
	}
}

// Explain runs the same steps as a request, but changes no metric, round robin or limit.
func TestExplainLeavesNoTrace(t *testing.T) {
	f, h := gatewaytest.Start(t, ""), gatewaytest.NewHeldBackend(t)
	f.Put("gateway/clusters/a", `{"destinations":{"x":"`+h.URL+`","y":"`+gatewaytest.Serve(t, h.Hold)+`"},"resilience":{"circuitBreaker":{}}}`)
	f.Put("gateway/clusters/b", `{"destinations":{"x":"`+gatewaytest.Backend(t, "b")+`"}}`)
	f.Put("gateway/routes/r", `{"path":"/r","cluster":"a","limits":{"maxConcurrent":1,"maxBodyBytes":"1KB"},"retry":{"attempts":2}}`)
	f.Put("gateway/routes/s", `{"path":"/s","split":[{"cluster":"a","weight":1},{"cluster":"b","weight":1}]}`)
	first := f.Occupy(h, "/r")

	before, chosen := allSeries(f), f.ExplainRequest("GET /s").Split[0].Chosen
	for range 5 {
		e := f.ExplainRequest("GET /r")
		want := []exchange.StepReport{{Name: "maintenance"}, {Name: "limits", Refuses: true, Note: "1 of 1 requests in flight"}}
		if e.Status != 503 || e.Code != "overloaded" || !slices.Equal(e.Steps, want) {
			t.Errorf("a route at its limit: %+v", e)
		}
		if e := f.ExplainRequest("GET /s"); e.Status != 0 || e.Split[0].Chosen != chosen || e.Split[1].Chosen == chosen {
			t.Errorf("a split: %+v", e)
		}
	}
	if after := allSeries(f); after != before {
		t.Errorf("series before:\n%s\nafter:\n%s", before, after)
	}
	h.Release <- struct{}{}
	if status := <-first; status != 200 {
		t.Errorf("the active request got %d", status)
	}
}

// allSeries returns every metric series with its value, one per line.
func allSeries(f *gatewaytest.Fixture) string {
	f.T.Helper()
	registry := prometheus.NewPedanticRegistry()
	registry.MustRegister(f.Gateway.Collector())
	families, err := registry.Gather()
	if err != nil {
		f.T.Fatal(err)
	}
	return fmt.Sprint(families)
}

// Explain reports that a cluster at its limit refuses the request.
func TestExplainFullCluster(t *testing.T) {
	f, h := gatewaytest.Start(t, ""), gatewaytest.NewHeldBackend(t)
	f.Put("gateway/clusters/c", `{"destinations":{"x":"`+h.URL+`"},"maxConcurrent":1}`)
	f.Put("gateway/routes/r", `{"path":"/r","cluster":"c"}`)
	if e := f.ExplainRequest("GET /r"); e.Status != 0 {
		t.Errorf("an idle cluster: %+v", e)
	}
	first := f.Occupy(h, "/r")
	e := f.ExplainRequest("GET /r")
	if last := e.Steps[len(e.Steps)-1]; e.Status != 503 || e.Code != "overloaded" || e.Forward == nil || last != (exchange.StepReport{Name: "forward", Refuses: true}) {
		t.Errorf("a cluster at its limit: %+v", e)
	}
	h.Release <- struct{}{}
	if status := <-first; status != 200 {
		t.Errorf("the active request got %d", status)
	}
}
