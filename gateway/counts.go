package gateway

import (
	"cmp"
	"maps"
	"net/netip"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"grapevine/gateway/exchange"
	"grapevine/gateway/internal/metric"
	"grapevine/internal/base/percpu"
	"grapevine/internal/feature/outage"
	"grapevine/internal/feature/requirement"
)

// clientLeft is the class of requests whose client left before the response.
const clientLeft = "499"

var classes = [...]string{clientLeft, "1xx", "2xx", "3xx", "4xx", "5xx"}

// durationBounds are the upper bounds of the buckets for the duration of requests, in seconds.
var durationBounds = [...]float64{.001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10, 30}

// DurationBound returns the upper bound of an element of RequestCounts.ByDuration, in seconds. The last element has
// no upper bound, so DurationBound returns its lower bound.
func DurationBound(bucket int) float64 { return durationBounds[min(bucket, len(durationBounds)-1)] }

// RequestCounts contains the numbers of requests of a route. All but Waiting and Answered count finished ones.
type RequestCounts struct {
	ByDuration [len(durationBounds) + 1]uint64 // each request is in one element, see DurationBound
	Errors     uint64                          // responses with a 5xx status
	// These count the responses of the other classes. Status2xx includes upgrades.
	Status2xx, Status3xx, Status4xx uint64
	// These count the requests with another exchange.Outcome than served.
	Refused, Abandoned, Failed uint64
	// Observed counts the requests that a requirement in the mode observe would have refused.
	Observed uint64
	// Reasons divides Refused and Failed. It is nil if both are 0.
	Reasons *ReasonCounts
	// Waiting is the number of requests that now wait for the head of a backend's response, and Answered counts those
	// that have got one. Neither includes uploads.
	Waiting, Answered uint64
	// Version is a comparable value that changes with the route's configuration.
	Version any
	// Maintenance is set while the gateway or the route's cluster is under maintenance.
	Maintenance bool
	// ByLatency is like ByDuration, but finer, see LatencyOf. Its counters wrap around.
	ByLatency [LatencyBuckets]uint32
	// Slow counts the requests with Exchange.Slow.
	Slow uint64
	// Since is when the route had its first request.
	Since time.Time
	// These count the requests that could use the cache. Those that got the response for another request are hits.
	CacheHits, CacheStale, CacheMisses uint64
}

// ReasonCounts contains numbers of requests by error code, or by a text such as "status 500".
type ReasonCounts struct{ Refused, Failed map[string]uint64 }

// FixedResponse is the reason of the requests that a route has refused with its own respond.
const FixedResponse = "a fixed response"

// RequestCounts returns the counts of the routes that have had requests, by route id. The id "" is for requests
// without a route. The counts of a route begin at zero when the route is added.
func (t *Table) RequestCounts() map[string]RequestCounts {
	return maps.Collect(t.AllRequestCounts)
}

// AllRequestCounts yields the elements of RequestCounts, which is large for a large table.
func (t *Table) AllRequestCounts(yield func(string, RequestCounts) bool) {
	// These counters outlive the table, so they are reported before it has had such a request itself.
	if c := t.gateway.metrics.unmatched.counts(); c != (RequestCounts{}) && !yield("", c) {
		return
	}
	maintained := func(cluster string) bool { return t.gateway.maintenance.Refuses(cluster, netip.Addr{}) }
	for _, r := range t.routes.Under("") {
		m := r.metrics.Load()
		if m == nil {
			continue
		}
		var c RequestCounts
		waiting, answered := m.countHeads()
		if s := m.series.Bound(); s != nil {
			c = s.counts()
		} else if waiting == 0 {
			continue
		}
		c.Waiting, c.Answered = waiting, answered
		c.Maintenance = maintained("") || maintained(r.clusterID())
		c.Version = r.planned.Serving
		if r.planned.Serving.IsZero() {
			c.Version = t.plan.Static
		}
		if !yield(m.id, c) {
			return
		}
	}
}

// headCounters count the requests that a route forwards. A request that is only in sent waits for its response's head.
type headCounters struct{ sent, answered, unanswered atomic.Uint64 }

// maxPromptBody is the size above which a request is an upload, whose response may wait for the client.
const maxPromptBody = 1 << 20

func isUpload(r *exchange.Request) bool {
	return r.Body != nil && (r.ContentLength < 0 || r.ContentLength > maxPromptBody)
}

func (c *headCounters) end(x *exchange.Exchange) {
	if x.Response.Status != 0 && x.Reason == "" {
		c.answered.Add(1)
	} else {
		c.unanswered.Add(1)
	}
}

func (r *routeMetrics) countHeads() (waiting, answered uint64) {
	for c := range r.heads.All {
		heads, others := c.answered.Load(), c.unanswered.Load() // before sent, which is then never smaller
		waiting += c.sent.Load() - heads - others
		answered += heads
	}
	return waiting, answered
}

// routeSeries counts the requests of a route. Prometheus's own counters and histogram would take twenty times the memory.
type routeSeries struct {
	shards percpu.Shards[routeCounters]
	merged *routeSeries // if set, it counts the requests too, and is reported instead
	since  time.Time

	refusals, failures reasonCounter
	observed           atomic.Uint64
}

func (s *routeSeries) counts() RequestCounts {
	c := s.sum().counts()
	c.Since, c.Observed = s.since, s.observed.Load()
	if c.Refused+c.Failed > 0 {
		c.Reasons = &ReasonCounts{s.refusals.counts(), s.failures.counts()}
	}
	return c
}

// reasonCounter counts requests by their reasons. Only the first request with a reason allocates memory.
type reasonCounter struct {
	mu      sync.Mutex // guards reasons
	reasons []reasonCount
}

type reasonCount struct {
	reason string
	n      uint64
}

// Custom steps can make up reasons. maxReasons is more than the gateway has.
const maxReasons, maxReasonBytes = 128, 64

func (c *reasonCounter) add(reason string) {
	reason = reason[:min(len(reason), maxReasonBytes)]
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := range c.reasons {
		if c.reasons[i].reason == reason {
			c.reasons[i].n++
			return
		}
	}
	if len(c.reasons) < maxReasons {
		c.reasons = append(c.reasons, reasonCount{strings.Clone(reason), 1})
	}
}

func (c *reasonCounter) counts() map[string]uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	counts := make(map[string]uint64, len(c.reasons))
	for _, r := range c.reasons {
		counts[r.reason] = r.n
	}
	return counts
}

// count counts a finished exchange.
func (s *routeSeries) count(x *exchange.Exchange, err error) {
	outcome := x.Outcome(err)
	s.observe(x.Response.Status, outcome, x.Latency(), x.CacheResult())
	if x.Table != nil && requirement.Observed(x) != nil {
		s.observed.Add(1)
	}
	if x.Slow {
		s.shards.Local().slow.Add(1)
	}
	switch {
	case outcome == exchange.OutcomeRefused:
		s.refusals.add(cmp.Or(x.Reason, FixedResponse))
	case outcome == exchange.OutcomeFailed && x.EndReason(err) == "":
		s.failures.add("status " + strconv.Itoa(x.Response.Status))
	case outcome == exchange.OutcomeFailed:
		s.failures.add(x.EndReason(err))
	}
}

type routeCounters struct {
	byClass    [len(classes)]atomic.Uint64
	byDuration [len(durationBounds) + 1]atomic.Uint64
	unserved   [exchange.Outcomes - 1]atomic.Uint64 // by outcome; most requests are served, and need no counter
	micros     atomic.Uint64                        // nanoseconds would overflow within days on a route with many long requests
	cached     atomic.Pointer[cacheCounts]          // nil before the first request to a cache
	slow       atomic.Uint64
	results    outage.Counter
	byLatency  [LatencyBuckets]atomic.Uint32
}

// sum returns the counters of all shards together. The caller must not change them.
func (s *routeSeries) sum() *routeCounters {
	if s.shards.Len() == 1 {
		return s.shards.First()
	}
	sum := new(routeCounters)
	add := func(to, from []atomic.Uint64) {
		for i := range from {
			to[i].Add(from[i].Load())
		}
	}
	for c := range s.shards.All {
		add(sum.byClass[:], c.byClass[:])
		add(sum.byDuration[:], c.byDuration[:])
		add(sum.unserved[:], c.unserved[:])
		sum.micros.Add(c.micros.Load())
		sum.slow.Add(c.slow.Load())
		for i := range c.byLatency {
			if n := c.byLatency[i].Load(); n > 0 {
				sum.byLatency[i].Add(n)
			}
		}
		if cached := c.cached.Load(); cached != nil {
			add(sum.cacheCounts()[:], cached[:])
		}
	}
	return sum
}

func (s *routeSeries) observe(status int, outcome exchange.Outcome, took time.Duration, cache exchange.CacheResult) {
	bucket, seconds := 0, took.Seconds()
	for bucket < len(durationBounds) && seconds > durationBounds[bucket] {
		bucket++
	}
	for ; s != nil; s = s.merged {
		c := s.shards.Local()
		c.byClass[status/100%len(classes)].Add(1)
		c.byDuration[bucket].Add(1)
		c.byLatency[latencyBucket(took)].Add(1)
		c.micros.Add(uint64(max(0, took+time.Microsecond/2) / time.Microsecond))
		if outcome != exchange.OutcomeServed {
			c.unservedWith(outcome).Add(1)
		}
		if cache != 0 {
			c.cacheCounts()[cache].Add(1)
		}
	}
}

func (s *routeCounters) unservedWith(o exchange.Outcome) *atomic.Uint64 { return &s.unserved[o-1] }

func (s *routeCounters) counts() (c RequestCounts) {
	for i := range s.byDuration {
		c.ByDuration[i] = s.byDuration[i].Load()
	}
	for i := range s.byLatency {
		c.ByLatency[i] = s.byLatency[i].Load()
	}
	c.Slow = s.slow.Load()
	c.Status2xx = s.byClass[1].Load() + s.byClass[2].Load()
	c.Status3xx = s.byClass[3].Load()
	c.Status4xx = s.byClass[4].Load()
	c.Errors = s.byClass[len(classes)-1].Load()
	c.Refused = s.unservedWith(exchange.OutcomeRefused).Load()
	c.Abandoned = s.unservedWith(exchange.OutcomeAbandoned).Load()
	c.Failed = s.unservedWith(exchange.OutcomeFailed).Load()
	c.CacheHits, c.CacheStale, c.CacheMisses = s.cached.Load().summary()
	return c
}

var (
	requestsDesc = prometheus.NewDesc("grapevine_requests_total",
		"Requests, by route (empty: no route matched) and status class (499: the client left before the response).", []string{"route", "class"}, nil)
	unservedDesc = prometheus.NewDesc("grapevine_requests_unserved_total",
		"Requests that were not served, by route and outcome: refused by a rule or a limit, abandoned by the client before the answer, or failed.", []string{"route", "outcome"}, nil)
	durationDesc = prometheus.NewDesc("grapevine_request_duration_seconds", "Time from a request's head to the end of its response; for a WebSocket, or an event stream in answer to a GET, to the head of its response.", []string{"route"}, nil)
)

func (g *Gateway) collectRequests(ch chan<- prometheus.Metric) {
	g.metrics.unmatched.sum().collect(ch, "")
	g.metrics.other.sum().collect(ch, metric.Other)
	if t := g.Table(); t != nil {
		for _, r := range t.routes.Under("") {
			if m := r.metrics.Load(); m != nil {
				if s := m.series.Bound(); s != nil && s.merged == nil {
					s.sum().collect(ch, r.id)
				}
			}
		}
	}
}

// collect sends the series, if there has been a request.
func (s *routeCounters) collect(ch chan<- prometheus.Metric, route string) {
	var total uint64
	buckets := make(map[float64]uint64, len(durationBounds))
	for i, n := range s.counts().ByDuration {
		if total += n; i < len(durationBounds) {
			buckets[durationBounds[i]] = total
		}
	}
	if total == 0 {
		return
	}
	ch <- prometheus.MustNewConstHistogram(durationDesc, total, float64(s.micros.Load())/1e6, buckets, route)
	s.cached.Load().collect(ch, route)
	own := metric.NewPair("route", route)
	for i, class := range classPairs {
		ch <- metric.Count(requestsDesc, s.byClass[i].Load(), class, own)
	}
	for i, outcome := range unservedPairs {
		ch <- metric.Count(unservedDesc, s.unserved[i].Load(), outcome, own)
	}
}

var unservedPairs = func() (pairs [exchange.Outcomes - 1]metric.Pair) {
	for i := range pairs {
		pairs[i] = metric.NewPair("outcome", exchange.Outcome(i+1).String())
	}
	return pairs
}()

var classPairs = func() (pairs [len(classes)]metric.Pair) {
	for i, class := range classes {
		pairs[i] = metric.NewPair("class", class)
	}
	return pairs
}()
