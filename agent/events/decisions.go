package events

import (
	"slices"
	"time"
)

// decisionLifetime is how long a decision waits for a reporter. The store keeps it longer than a journal may.
const decisionLifetime = time.Hour

// decisions returns the entries for the decisions that the journal lacks.
func (r *reporter) decisions() (entries []entry) {
	j, now := r.current().journal, r.o.Clock.Now()
	trimmed := j.trimmedUntil(now)
	for _, e := range slices.Backward(r.o.Gateway.Decisions()) {
		isRecent := now.Sub(e.Time).Abs() <= decisionLifetime && e.Time.After(trimmed)
		if !isRecent || slices.ContainsFunc(j.Entries, func(known entry) bool { return known.ID == e.ID }) {
			continue
		}
		// An event without Resolves would be an open problem.
		e.Resolves = e.ID
		entries = append(entries, entry{Event: e, Problem: e.Kind})
	}
	return entries
}
