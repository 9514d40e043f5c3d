package gateway

import (
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"grapevine/gateway/exchange"
	"grapevine/gateway/internal/metric"
	"grapevine/internal/base/percpu"
)

// clientLeft is the class of requests whose client left before the response.
const clientLeft = "499"

var classes = [...]string{clientLeft, "1xx", "2xx", "3xx", "4xx", "5xx"}

// durationBounds are the upper bounds of the buckets for the duration of requests, in seconds.
var durationBounds = [...]float64{.001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10, 30}

// DurationBound returns the upper bound of an element of RequestCounts.ByDuration, in seconds. The last element has
// no upper bound, so DurationBound returns its lower bound.
func DurationBound(bucket int) float64 { return durationBounds[min(bucket, len(durationBounds)-1)] }

// RequestCounts contains the numbers of finished requests of a route.
type RequestCounts struct {
	ByDuration [len(durationBounds) + 1]uint64 // each request is in one element, see DurationBound
	Errors     uint64                          // responses with a 5xx status
	// These count the requests with another exchange.Outcome than served.
	Refused, Abandoned, Failed uint64
	// RefusedFor and FailedWith are the reasons of most recent requests with these outcomes: an error code or a status.
	RefusedFor, FailedWith string
	// ByLatency is like ByDuration, but finer, see LatencyOf. Its counters wrap around.
	ByLatency [LatencyBuckets]uint32
	// Slow counts the requests with Exchange.Slow.
	Slow uint64
	// Since is when the route had its first request.
	Since time.Time
	// These count the requests that could use the cache. Those that got the response for another request are hits.
	CacheHits, CacheStale, CacheMisses uint64
}

// RequestCounts returns the counts of the routes that have had requests, by route id. The id "" is for requests
// without a route. The counts of a route begin at zero when the route is added.
func (t *Table) RequestCounts() map[string]RequestCounts {
	counts := map[string]RequestCounts{}
	add := func(m *routeMetrics) {
		if s := m.series.Bound(); s != nil {
			c := s.sum().counts()
			c.RefusedFor, c.FailedWith, c.Since = s.refusals.get(), s.failures.get(), s.since
			counts[m.id] = c
		}
	}
	add(t.unmatched)
	for _, r := range t.routes.Under("") {
		if m := r.metrics.Load(); m != nil {
			add(m)
		}
	}
	return counts
}

// routeSeries counts the requests of a route. Prometheus's own counters and histogram would take twenty times the memory.
type routeSeries struct {
	shards percpu.Shards[routeCounters]
	merged *routeSeries // if set, it counts the requests too, and is reported instead
	since  time.Time

	refusals, failures commonReason
}

// commonReason finds the reason that most recent requests have in common, by a majority vote that forgets.
type commonReason struct {
	mu     sync.Mutex // guards the fields below
	reason string
	lead   int
}

const maxLead, maxReason = 8, 64

func (c *commonReason) add(reason string) {
	reason = reason[:min(len(reason), maxReason)]
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case reason == c.reason:
		c.lead = min(c.lead+1, maxLead)
	case c.lead > 0:
		c.lead--
	default:
		c.reason = strings.Clone(reason)
	}
}

func (c *commonReason) get() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.reason
}

// count counts a finished exchange.
func (s *routeSeries) count(x *exchange.Exchange, err error) {
	outcome := x.Outcome(err)
	s.observe(x.Response.Status, outcome, x.Latency(), x.CacheResult())
	if x.Slow {
		s.shards.Local().slow.Add(1)
	}
	switch {
	case outcome == exchange.OutcomeRefused:
		s.refusals.add(x.Reason)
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
	byLatency  [LatencyBuckets]atomic.Uint32
}

// sum returns the counters of all shards together.
func (s *routeSeries) sum() *routeCounters {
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
