package upstream

import (
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"grapevine/gateway/exchange"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/gateway/telemetry/metric"
)

func TestAdaptiveLimitRejects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := NewRegistry(Options{Logger: slog.New(slog.DiscardHandler)})
		defer r.Close()
		c := r.Build(&plan.Plan{Settings: &plan.Settings{}}, &plan.Cluster{ID: "c", Ref: new(plan.ClusterRef), Policy: &spec.Cluster{AdaptiveConcurrency: &spec.AdaptiveConcurrency{}}}, nil)
		r.Settle([]*Cluster{c}, nil)
		for latency := time.Millisecond; c.adaptiveLimit().Limit == 0; latency += time.Millisecond {
			c.limiter.Enter(time.Now())
			time.Sleep(latency)
			c.limiter.Leave(time.Now(), latency)
		}
		for c.limiter.Enter(time.Now()) {
		}
		got, a := testutil.ToFloat64(metric.Computed{Send: r.collectLimits}), c.Status("").Adaptive
		if got != float64(a.Limit) || a.Waiting != a.Limit {
			t.Errorf("the metric is %v, and the status %+v", got, a)
		}
		const want = "overloaded"
		for _, accept := range []string{"*/*", "text/event-stream"} { // any client can ask for a stream
			x := new(exchange.Exchange)
			x.Request.Fields.Add("Accept", []byte(accept))
			p := c.predict(c.destinationSet.Load(), &x.Request, timeout{})
			if c.Forward(x, &Policy{}); x.Reason != want || p.Code != want {
				t.Errorf("%s: got %s, and predicted %+v; want %s", accept, x.Reason, p, want)
			}
		}
	})
}
