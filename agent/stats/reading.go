package stats

import (
	"time"

	"grapevine/gateway"
	"grapevine/gateway/telemetry/metric"
)

// reading is a gateway.RequestCounts in a fifth of the memory, because a sample has one for each route. It is immutable.
type reading struct {
	values      metric.SparseCounters // ByLatency, then ByDuration, then the counters of singleCounters
	reasons     *gateway.ReasonCounts
	version     any
	since       time.Time
	maintenance bool
	waiting     bool
}

func singleCounters(c *gateway.RequestCounts) [15]*uint64 {
	return [...]*uint64{
		&c.Errors, &c.Status2xx, &c.Status3xx, &c.Status4xx, &c.Refused, &c.Abandoned, &c.Failed,
		&c.Observed, &c.Waiting, &c.Answered, &c.Slow, &c.NonReads, &c.CacheHits, &c.CacheStale, &c.CacheMisses,
	}
}

func newReading(c gateway.RequestCounts) *reading {
	r := &reading{reasons: c.Reasons, version: c.Version, since: c.Since, maintenance: c.Maintenance, waiting: c.Waiting > 0}
	for i, n := range c.ByLatency {
		r.values.Add(i, uint64(n))
	}
	for i, n := range c.ByDuration {
		r.values.Add(len(c.ByLatency)+i, n)
	}
	for i, n := range singleCounters(&c) {
		r.values.Add(len(c.ByLatency)+len(c.ByDuration)+i, *n)
	}
	return r
}

// counts returns zeros if r is nil.
func (r *reading) counts() (c gateway.RequestCounts) {
	if r == nil {
		return c
	}
	c = gateway.RequestCounts{Reasons: r.reasons, Version: r.version, Since: r.since, Maintenance: r.maintenance}
	var values [metric.SparseSize]uint64
	r.values.AddTo(&values)
	for i := range c.ByLatency {
		c.ByLatency[i] = uint32(values[i])
	}
	copy(c.ByDuration[:], values[len(c.ByLatency):])
	for i, n := range singleCounters(&c) {
		*n = values[len(c.ByLatency)+len(c.ByDuration)+i]
	}
	return c
}
