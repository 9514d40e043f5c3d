package tail

import (
	"cmp"
	"fmt"
	"slices"
)

// MaxLimit is the maximum number of records that a node returns. They fit into a call between nodes.
const MaxLimit = 500

// Request asks a node for records. It is a format on the wire.
type Request struct {
	Filter
	// Limit is the maximum number of records, from 1 to MaxLimit.
	Limit int `json:"limit"`
	// Watcher is the id under which the node collects live requests. Without it, the node returns its recent failures.
	Watcher string `json:"watcher,omitempty"`
	// Stop ends the watcher.
	Stop bool `json:"stop,omitempty"`
}

// Batch is the response to a Request.
type Batch struct {
	Requests []*Record `json:"requests" doc:"the requests, the oldest first"`
	Dropped  int       `json:"dropped,omitempty" doc:"number of further requests that matched, and were left out because of the limits"`
}

// keepNewest sorts the records, and drops the oldest beyond limit.
func (b *Batch) keepNewest(limit int) {
	slices.SortStableFunc(b.Requests, func(a, b *Record) int { return cmp.Compare(a.At.UnixNano(), b.At.UnixNano()) })
	excess := max(0, len(b.Requests)-limit)
	b.Requests, b.Dropped = b.Requests[excess:], b.Dropped+excess
}

// Keep removes the records that are nil or don't match a valid filter. A read-only edge may send any.
func (b *Batch) Keep(f Filter) {
	m, _ := f.compile()
	b.Requests = slices.DeleteFunc(b.Requests, m.rejects)
}

// Answer responds to a request of a Collector. The records are shared, and must not be changed.
func (r *Recorder) Answer(q Request) (Batch, error) {
	m, err := q.compile()
	switch {
	case err != nil:
		return Batch{}, err
	case len(q.Watcher) > maxID:
		return Batch{}, fmt.Errorf("watcher: is longer than %d bytes", maxID)
	case q.Stop:
		r.unwatch(q.Watcher)
		return Batch{}, nil
	case q.Limit < 1 || q.Limit > MaxLimit:
		return Batch{}, fmt.Errorf("limit %d: must be from 1 to %d", q.Limit, MaxLimit)
	case q.Watcher == "":
		return r.recent(m, q.Limit), nil
	}
	return r.poll(q.Watcher, m, q.Limit)
}
