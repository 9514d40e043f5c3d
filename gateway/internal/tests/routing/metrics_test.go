package routing_test

import (
	"fmt"
	"testing"

	"grapevine/gateway"
	"grapevine/gateway/internal/gatewaytest"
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
		testutil.Eventually(t, "the request is counted", func() bool { return len(f.Gateway.Table().RequestCounts()) == i+1 })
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
