package gateway

import (
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"grapevine/gateway/exchange"
)

func TestDurationsAreCountedLikePrometheus(t *testing.T) {
	var s routeSeries
	reference := prometheus.NewHistogram(prometheus.HistogramOpts{Name: "n", Buckets: durationBounds[:]})
	for _, took := range []time.Duration{0, time.Millisecond, time.Millisecond + time.Microsecond, 2500 * time.Millisecond, 30 * time.Second, time.Hour} {
		s.count(&exchange.Exchange{Response: exchange.Response{Status: 200}}, nil, took)
		reference.Observe(took.Seconds())
	}
	collected := make(chan prometheus.Metric, len(classes)+exchange.Outcomes+1)
	s.collect(collected, "r")
	var got, want dto.Metric
	if err := (<-collected).Write(&got); err != nil || reference.Write(&want) != nil {
		t.Fatal(err)
	}
	g, w := got.GetHistogram(), want.GetHistogram()
	if g.GetSampleCount() != w.GetSampleCount() || float32(g.GetSampleSum()) != float32(w.GetSampleSum()) || len(g.GetBucket()) != len(w.GetBucket()) {
		t.Fatalf("got %v, want %v", g, w)
	}
	for i, bucket := range g.GetBucket() {
		if bucket.GetCumulativeCount() != w.GetBucket()[i].GetCumulativeCount() {
			t.Errorf("got %v, want %v", bucket, w.GetBucket()[i])
		}
	}
}

func TestLatenciesAreNearTheTruth(t *testing.T) {
	for d := 100 * time.Microsecond; d < 12*time.Minute; d += d / 100 {
		if got := LatencyOf(latencyBucket(d)); got < d*87/100 || got > d*113/100 {
			t.Fatalf("%v counts as %v", d, got)
		}
	}
}

func TestReasonsAreCountedApart(t *testing.T) {
	var s routeSeries
	for _, reason := range []string{"queue_full", "client_blocked", "client_blocked"} {
		s.count(&exchange.Exchange{Reason: reason, Response: exchange.Response{Status: 503}}, nil, 0)
	}
	if got := s.counts().Reasons.Refused; got["queue_full"] != 1 || got["client_blocked"] != 2 {
		t.Errorf("got %v", got)
	}
	x := &exchange.Exchange{Reason: "queue_full", Response: exchange.Response{Status: 503}}
	if got := testing.AllocsPerRun(10, func() { s.count(x, nil, 0) }); got > 0 {
		t.Errorf("a known reason needs %v allocations", got)
	}
}
