package gateway

import (
	"cmp"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"grapevine/gateway/auth/requirement"
	"grapevine/gateway/errcode"
	"grapevine/gateway/exchange"
	"grapevine/gateway/telemetry/metric"
	"grapevine/gateway/telemetry/outage"
	"grapevine/internal/base/percpu"
)

// routeSeries counts the requests of a route. Prometheus's own counters and histogram would take far more memory.
type routeSeries struct {
	shards percpu.Shards[routeCounters] // the requests that count for no cluster, and the results of all
	merged *routeSeries                 // if set, it counts the requests too, and is reported instead
	since  time.Time

	mu           sync.Mutex                       // guards keptClusters and writes to clusters, and keeps sum from seeing half of a retire
	clusters     atomic.Pointer[[]*clusterSeries] // immutable; by cluster and kind
	keptClusters int                              // how many were left when the series of deleted clusters were last removed
}

// These are indexes of routeCounters.values. A plural is the beginning of a range.
const (
	microsCounter = iota // nanoseconds would overflow within days on a route with many long requests
	slowCounter
	observedCounter
	nonReadCounter
	maintenanceCounter
	outcomeCounters
	classCounters    = outcomeCounters + exchange.Outcomes
	durationCounters = classCounters + len(classes)
	latencyCounters  = durationCounters + len(durationBounds) + 1
)

type routeCounters struct {
	results outage.Counter

	mu      sync.Mutex // guards the fields below; it costs less than an atomic addition for each counter
	values  metric.SparseCounters
	cache   *cacheCounts // nil before the first request to a cache
	reasons []reasonCount
}

type reasonCount struct {
	reason  string
	outcome exchange.Outcome
	n       uint64
}

// count counts a finished exchange that has taken this long.
func (s *routeSeries) count(x *exchange.Exchange, err error, took time.Duration) {
	s.shards.Local().count(x, err, took)
}

func (c *routeCounters) count(x *exchange.Exchange, err error, took time.Duration) {
	outcome := x.Outcome(err)
	bucket, seconds := 0, took.Seconds()
	for bucket < len(durationBounds) && seconds > durationBounds[bucket] {
		bucket++
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	c.values.Add(classCounters+x.Response.Status/100%len(classes), 1)
	c.values.Add(durationCounters+bucket, 1)
	c.values.Add(latencyCounters+latencyBucket(took), 1)
	c.values.Add(microsCounter, uint64(max(0, took+time.Microsecond/2)/time.Microsecond))
	if requirement.Observed(x) != nil {
		c.values.Add(observedCounter, 1)
	}
	if !x.Request.IsRead() {
		c.values.Add(nonReadCounter, 1)
	}
	if x.Response.Status == http.StatusServiceUnavailable && x.Reason == errcode.Maintenance.Name {
		c.values.Add(maintenanceCounter, 1)
	}
	if x.Slow {
		c.values.Add(slowCounter, 1)
	}
	if result := x.CacheResult(); result != 0 {
		if c.cache == nil {
			c.cache = new(cacheCounts)
		}
		c.cache[result]++
	}
	switch {
	case outcome == exchange.OutcomeServed:
		return
	case outcome == exchange.OutcomeRefused:
		c.addReason(outcome, cmp.Or(x.Reason, FixedResponse), 1)
	case outcome == exchange.OutcomeFailed && x.FailureReason(err) == "":
		c.addReason(outcome, "status "+strconv.Itoa(x.Response.Status), 1)
	case outcome == exchange.OutcomeFailed:
		c.addReason(outcome, x.FailureReason(err), 1)
	}
	c.values.Add(outcomeCounters+int(outcome), 1)
}

// Custom steps can make up reasons. maxReasons is more than the gateway has.
const maxReasons, maxReasonBytes = 256, 64

// addReason allocates only for the first request with a reason.
func (c *routeCounters) addReason(outcome exchange.Outcome, reason string, n uint64) {
	reason = reason[:min(len(reason), maxReasonBytes)]
	for i, known := range c.reasons {
		if known.reason == reason && known.outcome == outcome {
			c.reasons[i].n += n
			return
		}
	}
	if len(c.reasons) < maxReasons {
		c.reasons = append(c.reasons, reasonCount{strings.Clone(reason), outcome, n})
	}
}

// routeSum has the counters of all shards together.
type routeSum struct {
	values  [metric.SparseSize]uint64
	cache   cacheCounts
	reasons []reasonCount // a reason may be repeated
}

func (s *routeSeries) sum() (sum routeSum) {
	s.mu.Lock()
	defer s.mu.Unlock()
	sum.add(&s.shards)
	for _, c := range s.byCluster() {
		if c.kind == kindClient {
			sum.add(&c.shards)
		}
	}
	return sum
}

func (sum *routeSum) add(shards *percpu.Shards[routeCounters]) {
	for c := range shards.All {
		c.mu.Lock()
		c.values.AddTo(&sum.values)
		if c.cache != nil {
			for i, n := range c.cache {
				sum.cache[i] += n
			}
		}
		sum.reasons = append(sum.reasons, c.reasons...)
		c.mu.Unlock()
	}
}

func (s *routeSeries) counts() RequestCounts {
	sum := s.sum()
	return sum.counts(s.since)
}

func (sum *routeSum) counts(since time.Time) RequestCounts {
	byClass, byOutcome := sum.values[classCounters:], sum.values[outcomeCounters:]
	c := RequestCounts{
		Since:     since,
		Slow:      sum.values[slowCounter],
		NonReads:  sum.values[nonReadCounter],
		Observed:  sum.values[observedCounter],
		Status2xx: byClass[1] + byClass[2],
		Status3xx: byClass[3],
		Status4xx: byClass[4],
		Errors:    byClass[5],
		Refused:   byOutcome[exchange.OutcomeRefused],
		Abandoned: byOutcome[exchange.OutcomeAbandoned],
		Failed:    byOutcome[exchange.OutcomeFailed],
	}
	copy(c.ByDuration[:], sum.values[durationCounters:])
	for i := range c.ByLatency {
		c.ByLatency[i] = uint32(sum.values[latencyCounters+i])
	}
	c.CacheHits, c.CacheStale, c.CacheMisses = sum.cache.summary()
	if sum.reasons != nil {
		c.Reasons = &ReasonCounts{map[string]uint64{}, map[string]uint64{}}
	}
	for _, r := range sum.reasons {
		if r.outcome == exchange.OutcomeRefused {
			c.Reasons.Refused[r.reason] += r.n
		} else {
			c.Reasons.Failed[r.reason] += r.n
		}
	}
	return c
}
