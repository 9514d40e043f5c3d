package breaker

import (
	"cmp"
	"time"

	"github.com/sony/gobreaker/v2"

	"grapevine/gateway/spec"
)

// Defaults for fields of spec.CircuitBreaker. They are documented there.
const (
	defaultThreshold = 10
	defaultBreak     = 30 * time.Second
	defaultMinimum   = 20
	defaultWindow    = 10 * time.Second
	defaultProbes    = 1
)

// buckets is the number of parts of a window. Old outcomes are dropped one part at a time.
const buckets = 10

// Policy defines when a Breaker opens and closes. It is comparable.
type Policy struct {
	// Threshold is the number of failures in the window if it is at least 1. Below 1, it is the ratio of
	// failures to completed calls.
	Threshold float64
	// Minimum is the minimum number of completed calls in the window.
	Minimum int
	// Window is the period in which outcomes count. It moves in steps of a tenth.
	Window time.Duration
	// Break is how long the breaker stays open.
	Break time.Duration
	// Probes is the maximum number of calls while the breaker is half-open, and the number of successes after
	// which it closes.
	Probes int
}

// NewPolicy returns the policy for a cluster's configuration, with defaults for missing fields.
func NewPolicy(c *spec.CircuitBreaker) Policy {
	return Policy{
		Threshold: cmp.Or(c.FailureThreshold, defaultThreshold),
		Minimum:   cmp.Or(c.MinimumThroughput, defaultMinimum),
		Window:    cmp.Or(time.Duration(c.Sampling), defaultWindow),
		Break:     cmp.Or(time.Duration(c.BreakDuration), defaultBreak),
		Probes:    cmp.Or(c.HalfOpenRequests, defaultProbes),
	}
}

func (p Policy) bucket() time.Duration { return (p.Window + buckets - 1) / buckets }

// trips reports whether the window's counts open the breaker. It doesn't use gobreaker's Requests, because these
// include calls in progress. failures are those that still count.
func (p Policy) trips(c gobreaker.Counts, failures int) bool {
	ended, failed := float64(c.TotalSuccesses)+float64(c.TotalFailures), float64(failures)
	switch {
	case ended < float64(p.Minimum):
		return false
	case p.Threshold < 1:
		return failed >= p.Threshold*(float64(c.TotalSuccesses)+failed)
	}
	return failed >= p.Threshold
}

// isEager reports whether fewer failures can open the breaker than by default. Its operator doesn't want it to wait.
func (p Policy) isEager() bool {
	if p.Threshold < 1 {
		return p.Threshold*float64(p.Minimum) < defaultThreshold
	}
	return p.Threshold < defaultThreshold
}

// allCalls is the threshold of the profile resilient.
const allCalls = 0.999999

// needsAllToFail reports whether one success in the window keeps the breaker closed, also if other nodes give hints.
func (p Policy) needsAllToFail() bool { return p.Threshold == allCalls }
