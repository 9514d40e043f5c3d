package gateway_test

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
)

// Explain takes the node's state into account: maintenance, breakers, health and splits.
func TestExplainState(t *testing.T) {
	f := start(t, "")
	failing := serve(t, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(503); io.WriteString(w, "no") })
	f.put("gateway/clusters/good", `{"destinations":{"a":"`+backend(t, "a")+`","b":{"address":"`+backend(t, "b")+`","status":"draining"}},"affinity":{"cookie":"c"}}`)
	f.put("gateway/clusters/bad", `{"destinations":{"a":"`+failing+`"},"resilience":{"circuitBreaker":{"failureThreshold":2,"minimumThroughput":2}}}`)
	f.put("gateway/routes/good", `{"path":"/good","cluster":"good"}`)
	f.put("gateway/routes/bad", `{"path":"/bad","cluster":"bad"}`)
	f.put("gateway/routes/split", `{"path":"/split","split":[{"cluster":"good","weight":1},{"cluster":"bad","weight":0,"headers":[{"name":"X-Canary","value":"1"}]}]}`)
	f.put("gateway/routes/hello", `{"path":"/hello","respond":{"status":200}}`)

	e := f.explainRequest("GET /good")
	if d := e.Forward.Destinations; e.Status != 0 || e.Forward.Chosen != d[0].Address || d[0].Use != "yes" || d[1].Use != "no" || d[1].Status != "draining" || e.Forward.Breaker != nil {
		t.Errorf("well: %+v %+v", e, e.Forward)
	}
	for range 3 {
		f.get("/bad")
	}
	e = f.explainRequest("GET /bad")
	if b := e.Forward.Breaker; e.Status != 503 || e.Code != "circuit_open" || b.State != "open" || b.OpenForMs <= 0 {
		t.Errorf("breaker: %+v %+v", e, b)
	}
	e = f.explainRequest("GET /split\nX-Canary: 1")
	if s := e.Split; len(s) != 2 || s[0].Chosen || !s[1].Chosen || !s[1].Conditional || e.Code != "circuit_open" {
		t.Errorf("split: %+v", e)
	}

	f.maintain("good", "enabled:true,reason:deploy,allow:10.0.0.0/8")
	e = f.explainRequest("GET /good")
	if len(e.Maintenance) != 1 || e.Status != 503 || e.Code != "maintenance" || e.Route != "good" || !strings.Contains(e.Detail, "cluster good is under maintenance") {
		t.Errorf("maintenance: %+v", e)
	}
	q := question("GET /good")
	q.Client = netip.MustParseAddr("10.1.2.3")
	if e, _ := f.gateway.Table().Explain(q); e.Status != 0 || len(e.Maintenance) != 1 {
		t.Errorf("an allowed client: %+v", e)
	}
	if e = f.explainRequest("GET /split"); e.Code != "maintenance" || !e.Split[0].Maintenance {
		t.Errorf("split under maintenance: %+v", e)
	}
	if e = f.explainRequest("GET /hello"); e.Status != 200 || e.Maintenance != nil {
		t.Errorf("another: %+v", e)
	}
	f.maintain("", "on")
	if e = f.explainRequest("GET /hello"); e.Status != 503 || e.Code != "maintenance" || !strings.Contains(e.Detail, "the whole gateway") {
		t.Errorf("all: %+v", e)
	}
	if e = f.explainRequest("GET /alive"); e.Status != 200 {
		t.Errorf("a probe: %+v", e)
	}
	// Explain changes no counters.
	if row := f.gateway.Table().Maintenance()[0]; row.TurnedAway != 0 {
		t.Errorf("got %+v", row)
	}
}

// Explain runs the same steps as a request, but changes no metric, round robin or limit.
func TestExplainLeavesNoTrace(t *testing.T) {
	f, h := start(t, ""), newHeldBackend(t)
	f.put("gateway/clusters/a", `{"destinations":{"x":"`+h.url+`","y":"`+serve(t, h.hold)+`"},"resilience":{"circuitBreaker":{}}}`)
	f.put("gateway/clusters/b", `{"destinations":{"x":"`+backend(t, "b")+`"}}`)
	f.put("gateway/routes/r", `{"path":"/r","cluster":"a","limits":{"maxConcurrent":1,"maxBodyBytes":"1KB"},"retry":{"attempts":2}}`)
	f.put("gateway/routes/s", `{"path":"/s","split":[{"cluster":"a","weight":1},{"cluster":"b","weight":1}]}`)
	first := f.occupy(h, "/r")

	before, chosen := f.allSeries(), f.explainRequest("GET /s").Split[0].Chosen
	for range 5 {
		e := f.explainRequest("GET /r")
		want := []exchange.StepReport{{Name: "maintenance"}, {Name: "limits", Refuses: true, Note: "1 of 1 requests in flight"}}
		if e.Status != 503 || e.Code != "overloaded" || !slices.Equal(e.Steps, want) {
			t.Errorf("a route at its limit: %+v", e)
		}
		if e := f.explainRequest("GET /s"); e.Status != 0 || e.Split[0].Chosen != chosen || e.Split[1].Chosen == chosen {
			t.Errorf("a split: %+v", e)
		}
	}
	if after := f.allSeries(); after != before {
		t.Errorf("series before:\n%s\nafter:\n%s", before, after)
	}
	h.release <- struct{}{}
	if status := <-first; status != 200 {
		t.Errorf("the active request got %d", status)
	}
}

// allSeries returns every metric series with its value, one per line.
func (f *fixture) allSeries() string {
	f.t.Helper()
	registry := prometheus.NewPedanticRegistry()
	registry.MustRegister(f.gateway.Collector())
	families, err := registry.Gather()
	if err != nil {
		f.t.Fatal(err)
	}
	return fmt.Sprint(families)
}

// Explain reports that a cluster at its limit refuses the request.
func TestExplainFullCluster(t *testing.T) {
	f, h := start(t, ""), newHeldBackend(t)
	f.put("gateway/clusters/c", `{"destinations":{"x":"`+h.url+`"},"maxConcurrent":1}`)
	f.put("gateway/routes/r", `{"path":"/r","cluster":"c"}`)
	if e := f.explainRequest("GET /r"); e.Status != 0 {
		t.Errorf("an idle cluster: %+v", e)
	}
	first := f.occupy(h, "/r")
	e := f.explainRequest("GET /r")
	if last := e.Steps[len(e.Steps)-1]; e.Status != 503 || e.Code != "overloaded" || e.Forward == nil || last != (exchange.StepReport{Name: "forward", Refuses: true}) {
		t.Errorf("a cluster at its limit: %+v", e)
	}
	h.release <- struct{}{}
	if status := <-first; status != 200 {
		t.Errorf("the active request got %d", status)
	}
}
