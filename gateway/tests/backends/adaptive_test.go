package backends_test

import (
	"testing"

	"grapevine/gateway/gatewaytest"
	"grapevine/gateway/upstream"
)

func TestAdaptiveConcurrencyLearnsOnlyFromSuccesses(t *testing.T) {
	f, b := gatewaytest.Start(t, ""), newStatusBackend(t)
	cluster := func(more string) {
		f.Put("gateway/clusters/c", `{"destinations":{"a":"`+b.url+`"},"adaptiveConcurrency":{}`+more+`}`)
	}
	after := func(status int, fields ...string) upstream.AdaptiveLimit {
		b.status.Store(int64(status))
		for range 20 {
			f.Get("/r", fields...)
		}
		c, _ := f.Gateway.Table().Cluster("c")
		return *c.Adaptive
	}
	cluster("")
	f.Put("gateway/routes/r", gatewaytest.OnCluster("/r", "c"))
	for _, a := range []upstream.AdaptiveLimit{after(500), after(404), after(200, "Accept: text/event-stream")} {
		if a != (upstream.AdaptiveLimit{}) {
			t.Errorf("after errors and streams: %+v", a)
		}
	}
	learned := after(200)
	if learned.BaselineMs == 0 || learned.Limit > 0 || learned.Waiting > 0 {
		t.Errorf("after successes: %+v", learned)
	}
	f.WantMetric(`grapevine_upstream_adaptive_limit{cluster="c"}`, 0)
	cluster(`,"loadBalancing":"random"`)
	if a := f.Explain("/r").Forward.Adaptive; *a != learned {
		t.Errorf("after a change of the cluster: %+v, want %+v", a, learned)
	}
}
