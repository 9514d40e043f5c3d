package events

import (
	"slices"
	"time"
)

// verdictLifetime is how long a verdict waits for a reporter. The store keeps it longer than a journal may.
const verdictLifetime = time.Hour

// verdicts returns the entries for the verdicts that the journal lacks.
func (r *reporter) verdicts() (entries []entry) {
	j, now := r.current().journal, r.o.Clock.Now()
	trimmed := j.trimmedUntil(now)
	for _, e := range slices.Backward(r.o.Gateway.Verdicts()) {
		isRecent := now.Sub(e.Time).Abs() <= verdictLifetime && e.Time.After(trimmed)
		if !isRecent || slices.ContainsFunc(j.Entries, func(known entry) bool { return known.ID == e.ID }) {
			continue
		}
		// An event without Resolves would be an open problem.
		e.Resolves = e.ID
		entries = append(entries, entry{Event: e, Problem: e.Kind})
	}
	return entries
}
