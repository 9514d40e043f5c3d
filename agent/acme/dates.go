package acme

import (
	"encoding/json"
	"time"

	"grapevine/kv"
)

// longestSkew is how far a stored time may be ahead before it counts as recorded with a wrong date.
const longestSkew = time.Hour

// redate moves the budgets, pauses and records that were stored with a date in the future to the present, so that each lasts
// at most as long as it was meant to. An earlier release has used the leader's own clock, and a sole voter's is the cluster's.
func (t *term) redate() {
	defer t.lockBudgets(ofRenewals)()
	view, now := t.o.Store.View(), t.o.Now().UTC()
	isAhead := func(at time.Time) bool { return at.Sub(now) > longestSkew }
	var ops []kv.Op
	for entry := range view.Under(budgetsPrefix) {
		var u usage
		if json.Unmarshal(entry.Value, &u) == nil && isAhead(u.At) {
			ops = append(ops, putJSON(entry.Key, usage{Used: u.Used, At: now}))
		}
	}
	for entry := range view.Under(pausesPrefix) {
		var p pause
		if json.Unmarshal(entry.Value, &p) != nil {
			continue
		}
		length := longestPause
		if !p.At.IsZero() {
			length = min(p.Until.Sub(p.At), longestPause)
		}
		if isAhead(p.Until.Add(-length)) {
			ops = append(ops, putJSON(entry.Key, pause{At: now, Until: now.Add(length), Reason: p.Reason}))
		}
	}
	for _, prefix := range []string{problemsPrefix, progressPrefix} {
		for entry := range view.Under(prefix) {
			var r record
			if json.Unmarshal(entry.Value, &r) != nil || !isAhead(r.At) {
				continue
			}
			if !r.Next.IsZero() {
				r.Next = now.Add(min(r.Next.Sub(r.At), longestPause))
			}
			r.At = now
			ops = append(ops, putJSON(entry.Key, r))
		}
	}
	t.writeInParts(ops, "correction of times in the future", "can't correct the stored times of ACME")
}
