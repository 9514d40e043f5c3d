package events

import (
	"slices"
	"time"
)

// Historian is a Gateway that knows the recent verdicts on changes, and other events that begin no problem.
type Historian interface {
	// Verdicts returns events with an ID, a Time, a Kind, a Subject and a Text, the newest first. Each is recorded once.
	Verdicts() []Event
}

// verdictLifetime is how long a verdict waits for a reporter. The store keeps it longer than a journal may.
const verdictLifetime = time.Hour

// verdicts returns the entries for the verdicts that the journal lacks.
func (r *reporter) verdicts() (entries []entry) {
	historian, is := r.o.Gateway.(Historian)
	if !is {
		return nil
	}
	j, now := r.current().journal, r.o.Clock.Now()
	trimmed := j.trimmedUntil(now)
	for _, e := range slices.Backward(historian.Verdicts()) {
		isRecent := now.Sub(e.Time).Abs() <= verdictLifetime && e.Time.After(trimmed)
		if !isRecent || slices.ContainsFunc(j.Entries, func(known entry) bool { return known.ID == e.ID }) {
			continue
		}
		// Nodes of all feature levels regard an event without Resolves as an open problem.
		e.Resolves = e.ID
		entries = append(entries, entry{Event: e, Problem: e.Kind})
	}
	return entries
}
