package upstream

import (
	"fmt"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"grapevine/gateway/errcode"
	"grapevine/gateway/errcode/failure"
	"grapevine/gateway/exchange"
	"grapevine/gateway/limit"
	"grapevine/gateway/upstream/adaptive"
)

// AdaptiveLimit describes a cluster's adaptive concurrency on one node.
type AdaptiveLimit struct {
	Limit      int64   `json:"limit,omitempty" doc:"maximum of waiting; absent: no limit at present, because the latency is normal"`
	Waiting    int64   `json:"waiting" doc:"requests that wait for the head of their response"`
	BaselineMs float64 `json:"baselineMs,omitempty" doc:"mean latency without load, in milliseconds; absent until enough requests have succeeded"`
}

// newLimiter returns nil if the cluster has no adaptive concurrency. The limiter of before, which may be nil, is kept
// while its policy is unchanged.
func newLimiter(c, before *Cluster) *adaptive.Limiter {
	settings := c.Planned.Policy.AdaptiveConcurrency
	if settings == nil {
		return nil
	}
	policy := adaptive.NewPolicy(settings)
	if before != nil && before.limiter != nil && before.limiter.Policy() == policy {
		return before.limiter
	}
	return adaptive.New(policy)
}

// enterAdaptive counts a request within the adaptive limit, or responds and returns false. A request counts until the
// head of its response, so that downloads and streams use none of the limit.
func (c *Cluster) enterAdaptive(x *exchange.Exchange) bool {
	if c.limiter.Enter(time.Now()) {
		return true
	}
	c.state.metrics.shed()
	failure.Unavailable(x, errcode.Overloaded, fmt.Sprintf("Cluster %s is slow, and has reached its adaptive request limit.", c.ID))
	return false
}

// leaveAdaptive follows enterAdaptive. attempts and waited are the values of x.Attempts and x.Upstream at that time.
func (c *Cluster) leaveAdaptive(x *exchange.Exchange, attempts int, waited time.Duration) {
	var latency time.Duration
	if x.Attempts == attempts+1 && showsLoad(x) {
		latency = x.Upstream - waited
	}
	c.limiter.Leave(time.Now(), latency)
}

// maxTimedBody is the size above which the latency of a request depends on how fast its client sends.
const maxTimedBody = 64 << 10

// showsLoad reports whether the latency of a response says how busy the backend is. Errors are often much faster or
// slower than successes.
func showsLoad(x *exchange.Exchange) bool {
	r := &x.Request
	switch status := x.Response.Status; {
	case status < 200 || status >= 400 || limit.IsLongLived(r):
		return false
	case r.IsGRPC(): // calls have no length, and only errors have their status in the head
		return !x.Response.Fields.Has("Grpc-Status")
	}
	return r.Body == nil || r.ContentLength >= 0 && r.ContentLength <= maxTimedBody
}

// adaptiveLimit returns nil if the cluster has no adaptive concurrency.
func (c *Cluster) adaptiveLimit() *AdaptiveLimit {
	if c.limiter == nil {
		return nil
	}
	most, waiting, baseline := c.limiter.Status(time.Now())
	return &AdaptiveLimit{Limit: most, Waiting: waiting, BaselineMs: float64(baseline.Microseconds()) / 1000}
}

// rejects reports whether the limit, which may be nil, would reject a request.
func (a *AdaptiveLimit) rejects() bool {
	return a != nil && a.Limit > 0 && a.Waiting >= a.Limit
}

var adaptiveLimit = prometheus.NewDesc("grapevine_upstream_adaptive_limit",
	"Limit of a cluster with adaptiveConcurrency; 0 while it has none, because its latency is normal.", []string{"cluster"}, nil)

func (r *Registry) collectLimits(ch chan<- prometheus.Metric) {
	limits := map[string]int64{} // a named cluster and a route's backends may have the same id
	for key := range r.withLimiter.Range {
		c := key.(*Cluster)
		limits[c.ID] = max(limits[c.ID], c.adaptiveLimit().Limit)
	}
	for id, most := range limits {
		ch <- prometheus.MustNewConstMetric(adaptiveLimit, prometheus.GaugeValue, float64(most), id)
	}
}
