package balance

import (
	"sync/atomic"

	"grapevine/gateway/upstream/autobalance"
)

// Load counts the requests in flight to a destination and, if they are reported, their response times. It
// belongs to the destination, not to a Balancer, and must not be copied. The zero Load is ready to use.
type Load struct {
	n atomic.Int64
	// Writes counts the requests in flight that have no response yet, and can't be repeated. The balancers don't use it.
	Writes atomic.Int32
	// NonReads counts the requests and streams in flight other than reads, until their end. The balancers don't use it either.
	NonReads     atomic.Int32
	responseTime responseTime
	details      atomic.Pointer[loadDetails]
}

// loadDetails are the parts of a Load that are created on first use, because most destinations of a large table are idle.
type loadDetails struct {
	record    autobalance.Record
	transfers Transfers
}

// Begin adds a request. Each call must be followed by one End.
func (l *Load) Begin() { l.n.Add(1) }

// BeginWithin adds a request and returns true. It returns false and adds nothing if there are already limit
// requests.
func (l *Load) BeginWithin(limit int64) bool {
	for {
		n := l.n.Load()
		if n >= limit {
			return false
		}
		if l.n.CompareAndSwap(n, n+1) {
			return true
		}
	}
}

// End removes a request.
func (l *Load) End() { l.n.Add(-1) }

// Now returns the number of requests in flight.
func (l *Load) Now() int64 { return l.n.Load() }

// IsBusy reports whether a stop of the destination would break a request that is expected to end: an unanswered write, or a transfer
// that makes progress.
func (l *Load) IsBusy() bool {
	return l.Writes.Load() > 0 || (l.hasDetails() && l.Transfers().Advance())
}

func (l *Load) hasDetails() bool { return l.details.Load() != nil }

// Transfers returns the responses that a stop of the destination would cut off. The balancers don't use them.
func (l *Load) Transfers() *Transfers {
	if !l.hasDetails() {
		l.createRecord()
	}
	return &l.details.Load().transfers
}

// Record returns the measurements for policy auto, which the gateway reports each request to.
func (l *Load) Record() *autobalance.Record {
	if d := l.details.Load(); d != nil {
		return &d.record
	}
	return l.createRecord()
}

// createRecord creates the details. It is a separate function so that the compiler inlines Record, which a pick calls for each
// candidate.
func (l *Load) createRecord() *autobalance.Record {
	l.details.CompareAndSwap(nil, new(loadDetails))
	return &l.details.Load().record
}
