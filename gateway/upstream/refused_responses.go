package upstream

import (
	"sync"
	"time"

	"grapevine/gateway/exchange"
)

// refusedEvery is the minimum time between two log lines about rejected certificates of one address.
const refusedEvery = time.Minute

// RefusedResponses describes the invalid responses of a destination that this node refused to forward.
type RefusedResponses struct {
	Count  int       `json:"count" doc:"number of refused responses since the address came into use"`
	At     time.Time `json:"at" doc:"time of the last refused response"`
	Reason string    `json:"reason" doc:"why the last one was refused: a value of the label reason of grapevine_upstream_refused_responses_total"`
	Detail string    `json:"detail" doc:"the same reason as a sentence"`
}

// refused records the refused responses or certificates of an address.
type refused struct {
	mu        sync.Mutex // guards refusals
	*refusals            // nil before the first one
}

type refusals struct {
	all    RefusedResponses
	logged time.Time
	before int // all.Count at the time logged
}

// record counts a refusal. due reports whether it must be logged, and since is the number of refusals since the
// last log line.
func (r *refused) record(why exchange.Refused) (since int, due bool) {
	now := time.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.refusals == nil {
		r.refusals = new(refusals)
	}
	r.all.Count++
	r.all.At, r.all.Reason, r.all.Detail = now, why.Reason(), why.Error()
	since, due = r.all.Count-r.before, now.Sub(r.logged) >= refusedEvery
	if due {
		r.logged, r.before = now, r.all.Count
	}
	return since, due
}

// report returns nil if nothing was refused.
func (r *refused) report() *RefusedResponses {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.refusals == nil {
		return nil
	}
	all := r.all
	return &all
}
