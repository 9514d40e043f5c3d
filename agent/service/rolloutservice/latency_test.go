package rolloutservice

import (
	"testing"
	"time"

	"grapevine/gateway/rollout"
)

func TestLatencyOfAllRequests(t *testing.T) {
	const fast, slow = 20 * time.Millisecond, 500 * time.Millisecond
	const other, tenant = "gateway/routes/other", "gateway/tenants/acme"
	// load is the durations of each subject's requests, of which a node has 100 a second. "" has those without a subject.
	type load map[string]time.Duration
	for _, c := range []struct {
		name             string
		key              string
		role             role
		baseline, canary load
		promoted         bool
	}{
		{"a slower route gets clients", shop, changed, load{shop: fast}, load{shop: fast, "": slow}, true},
		{"the changed route gets slower", shop, changed, load{shop: fast, "": slow}, load{shop: slow, "": fast}, false},
		{"a new route beside a slower one", shop, created, load{"": fast}, load{shop: fast, "": slow}, true},
		{"a new route is slower than the one that it hides", shop, created, load{"": fast}, load{shop: slow, other: slow}, false},
		{"a new tenant's requests get slower", tenant, created, load{"": fast}, load{tenant: slow}, false},
		{"the key has no requests", shop, deleted, load{"": fast}, load{"": slow}, false},
	} {
		began := time.Unix(1e9, 0)
		trial := scenario{}.start(t)
		delete(trial.subjects, shop)
		trial.subjects[c.key] = &subject{role: c.role}
		var v decision
		for round := 0; round < 100 && v.reason == ""; round++ {
			replies := make([]reply, len(trial.nodes))
			for i := range replies {
				requests := c.baseline
				if trial.nodes[i].isCanary {
					requests = c.canary
				}
				replies[i].Report = rollout.Report{Since: began, Counts: countsOf(requests, uint64(100*round))}
			}
			v = trial.round(replies, began.Add(time.Duration(round)*roundInterval))
		}
		if v.reason == "" || v.promote != c.promoted {
			t.Errorf("%s: got %+v, want a verdict with promote=%t", c.name, v, c.promoted)
		}
	}
}

// countsOf returns the counts of n requests for each subject.
func countsOf(durations map[string]time.Duration, n uint64) map[string]rollout.Counts {
	counts := map[string]rollout.Counts{}
	var all rollout.Counts
	for subject, d := range durations {
		var own rollout.Counts
		own.ByDuration[rollout.BucketOf(d)] = n
		all.Add(&own, &rollout.Counts{})
		if subject != "" {
			counts[subject] = own
		}
	}
	counts[rollout.AllRequests] = all
	return counts
}
