package routing_test

import (
	"fmt"
	"maps"
	"testing"

	"grapevine/gateway"
	"grapevine/gateway/gatewaytest"
	"grapevine/internal/testing/testutil"
)

func TestMetricsMergeRoutesAndClustersPastTheLimit(t *testing.T) {
	f := gatewaytest.StartWith(t, gatewaytest.NewStore(t), gateway.Options{MaxMetricIDs: 2})
	backend, _ := gatewaytest.StreamBackend(t)
	await := func(series string, want float64) {
		t.Helper()
		testutil.Eventually(t, fmt.Sprint(series, " is ", want), func() bool {
			got, there := f.Metric(series)
			return there && got == want
		})
	}
	for _, id := range []string{"a", "b", "c", "d", "e", "s"} {
		f.Put("gateway/clusters/"+id, fmt.Sprintf(`{"destinations":{"1":{"address":%q}}}`, backend))
		f.Put("gateway/routes/"+id, fmt.Sprintf(`{"path":"/%s","cluster":%[1]q}`, id))
	}
	for i, id := range []string{"a", "b", "c", "d"} {
		f.Get("/" + id)
		await(`grapevine_metrics_merged{kind="routes"}`, float64(max(0, i-1)))
		testutil.Eventually(t, "the request is counted", func() bool { return len(maps.Collect(f.Gateway.Table().AllRequestCounts)) == i+1 })
	}
	await(`grapevine_requests_total{class="2xx",route="b"}`, 1)
	await(`grapevine_requests_total{class="2xx",route="(other)"}`, 2)
	f.WantMetric(`grapevine_upstream_attempts_total{cluster="(other)"}`, 2)
	f.WantMetric(`grapevine_metrics_merged{kind="clusters"}`, 2)
	if _, there := f.Metric(`grapevine_requests_total{class="2xx",route="c"}`); there {
		t.Error("the third route has its own series")
	}

	// The shared gauges forget a route that is deleted while it is in use, and the shared counters don't.
	stream, _ := f.OpenStream("Accept: text/event-stream")
	await(`grapevine_long_lived_connections{route="(other)"}`, 1)
	await(`grapevine_upstream_in_flight{cluster="(other)"}`, 1)
	for _, id := range []string{"a", "c", "s"} {
		f.Delete("gateway/routes/" + id)
		f.Delete("gateway/clusters/" + id)
	}
	stream.Close()
	await(`grapevine_long_lived_connections{route="(other)"}`, 0)
	await(`grapevine_upstream_in_flight{cluster="(other)"}`, 0)
	await(`grapevine_metrics_merged{kind="routes"}`, 1)
	if got, _ := f.Metric(`grapevine_requests_total{class="2xx",route="(other)"}`); got < 2 {
		t.Errorf("the shared counter fell to %v", got)
	}

	f.Get("/e")
	await(`grapevine_requests_total{class="2xx",route="e"}`, 1)
	await(`grapevine_upstream_attempts_total{cluster="e"}`, 1)
}

func TestCountsOfWaitingRequests(t *testing.T) {
	f := gatewaytest.Start(t, "")
	held := gatewaytest.NewHeldBackend(t)
	streams, _ := gatewaytest.StreamBackend(t)
	f.Put("gateway/routes/held", gatewaytest.Route("/held", held.URL))
	f.Put("gateway/routes/s", gatewaytest.Route("/s", streams))
	counts := func(id string) gateway.RequestCounts { return maps.Collect(f.Gateway.Table().AllRequestCounts)[id] }
	f.OpenStream("Accept: text/event-stream")
	status := f.Occupy(held, "/held")
	first := counts("held")
	if first.Waiting != 1 || first.Answered != 0 || counts("s").Waiting != 0 {
		t.Errorf("got %d waiting requests, %d answered ones, and %d waiting streams", first.Waiting, first.Answered, counts("s").Waiting)
	}
	close(held.Release)
	<-status
	testutil.Eventually(t, "the answer is counted", func() bool { return counts("held").Answered == 1 })

	f.Maintain("held", `{"enabled":true}`)
	if c := counts("held"); c.Waiting != 0 || !c.Maintenance || c.Version != first.Version {
		t.Errorf("under maintenance: got %+v", c)
	}
	f.Put("gateway/routes/held", gatewaytest.Route("/held", streams))
	if counts("held").Version == first.Version {
		t.Error("a changed route has the same version")
	}
}

func TestFixedErrorIsARefusal(t *testing.T) {
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/retired", `{"path":"/retired","respond":{"status":501}}`)
	f.Put("gateway/routes/closed", `{"path":"/closed","respond":{"status":503},"labels":{"closed":"true"}}`)
	f.Get("/retired")
	f.Get("/closed")
	f.AwaitMetric(t, `grapevine_requests_unserved_total{outcome="failed",route="closed"}`, 1)
	testutil.Eventually(t, "the refusal is counted", func() bool {
		c := maps.Collect(f.Gateway.Table().AllRequestCounts)["retired"]
		return c.Reasons != nil && c.Reasons.Refused[gateway.FixedResponse] == 1 && c.Errors == 1
	})
}

func TestCountsWithoutARouteOutliveAWrite(t *testing.T) {
	f := gatewaytest.Start(t, "")
	f.Get("/nowhere")
	counted := func() bool { return maps.Collect(f.Gateway.Table().AllRequestCounts)[""].Status4xx == 1 }
	testutil.Eventually(t, "the request is counted", counted)
	f.Put("gateway/routes/r", `{"path":"/r","respond":{"body":"ok"}}`)
	if !counted() {
		t.Error("the new table has lost the request")
	}
}
