package events

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"maps"
	"slices"
	"time"
)

const (
	// maxEvents is the number of recent events in a journal. Older events are kept while their problem lasts.
	maxEvents = 1000
	// maxOpen is the maximum number of open problems of one kind. Further ones are recorded when others have ended.
	maxOpen = 200
)

// journal contains the events of a cluster. It is immutable.
type journal struct {
	Entries []entry `json:"entries,omitempty"` // the oldest first
	// Trimmed is the highest Order of an entry that was removed. It prevents a merge from adding such entries again.
	Trimmed int64 `json:"trimmed,omitempty"`
}

type entry struct {
	Event
	// Order is the time in Unix nanoseconds, or more if an earlier reporter's clock was ahead.
	Order int64 `json:"order"`
	// Problem is the kind of the event with which the problem began.
	Problem Kind `json:"problem"`
}

func (e entry) key() problemKey { return problemKey{e.Problem, e.Subject} }

// open returns the events of the problems that have not ended.
func (j journal) open() map[problemKey]Event {
	open := map[problemKey]Event{}
	for _, e := range j.Entries {
		if e.Resolves == "" {
			open[e.key()] = e.Event
		} else {
			delete(open, e.key())
		}
	}
	return open
}

// add appends new entries, and sets their Order.
func (j journal) add(entries []entry) journal {
	j.Entries = slices.Clone(j.Entries)
	for _, e := range entries {
		e.Order = e.Time.UnixNano()
		if n := len(j.Entries); n > 0 {
			e.Order = max(e.Order, j.Entries[n-1].Order+1)
		}
		j.Entries = append(j.Entries, e)
	}
	return j.trim()
}

func (j journal) trim() journal {
	open, trimmed := j.open(), journal{Trimmed: j.Trimmed}
	for i, e := range j.Entries {
		if i >= len(j.Entries)-maxEvents || open[e.key()].ID == e.ID {
			trimmed.Entries = append(trimmed.Entries, e)
		} else {
			trimmed.Trimmed = max(trimmed.Trimmed, e.Order)
		}
	}
	return trimmed
}

// trimmedUntil returns the time up to which events may have been removed. After one entry with a date in the future, Trimmed
// stays ahead until that date. The oldest of the recent entries then tells the time.
func (j journal) trimmedUntil(now time.Time) time.Time {
	latest := now.Add(maxSkew)
	if trimmed := time.Unix(0, j.Trimmed); trimmed.Before(latest) {
		return trimmed
	}
	for _, e := range j.Entries[max(0, len(j.Entries)-maxEvents):] {
		if e.Time.Before(latest) {
			return e.Time
		}
	}
	return time.Time{}
}

// merge returns the entries of both journals, except those that one of them has removed. The order of the two
// journals does not matter.
func (j journal) merge(other journal) journal {
	merged, onlyOther := journal{Trimmed: max(j.Trimmed, other.Trimmed)}, map[string]entry{}
	for _, e := range other.Entries {
		onlyOther[e.ID] = e
	}
	for _, e := range j.Entries {
		same, inBoth := onlyOther[e.ID]
		delete(onlyOther, e.ID)
		for name, delivery := range same.Deliveries {
			e = e.withDelivery(name, delivery)
		}
		if inBoth || e.Order > other.Trimmed {
			merged.Entries = append(merged.Entries, e)
		}
	}
	for _, e := range onlyOther {
		if e.Order > j.Trimmed {
			merged.Entries = append(merged.Entries, e)
		}
	}
	slices.SortFunc(merged.Entries, func(a, b entry) int { return cmp.Or(cmp.Compare(a.Order, b.Order), cmp.Compare(a.ID, b.ID)) })
	return merged.trim()
}

// withDelivery returns e with a new state of its delivery to a webhook, unless e has a later state already.
func (e entry) withDelivery(webhook string, d Delivery) entry {
	progress := func(d Delivery) int { return slices.Index([]string{Pending, Failed, Sent}, d.State) }
	old, exists := e.Deliveries[webhook]
	if exists && cmp.Or(progress(d)-progress(old), d.Attempts-old.Attempts, cmp.Compare(d.Error, old.Error)) > 0 {
		e.Deliveries = maps.Clone(e.Deliveries)
		e.Deliveries[webhook] = d
	}
	return e
}

// withResult records the result of a delivery of events. result.Attempts is added to the earlier attempts.
func (j journal) withResult(webhook string, events []Event, result Delivery) journal {
	j.Entries = slices.Clone(j.Entries)
	for i, e := range j.Entries {
		if slices.ContainsFunc(events, func(other Event) bool { return other.ID == e.ID }) {
			d := result
			d.Attempts += e.Deliveries[webhook].Attempts
			j.Entries[i] = e.withDelivery(webhook, d)
		}
	}
	return j
}

// pending returns the events that wait for each webhook, the oldest first.
func (j journal) pending() map[string][]Event {
	pending := map[string][]Event{}
	for _, e := range j.Entries {
		for name, delivery := range e.Deliveries {
			if delivery.State == Pending {
				pending[name] = append(pending[name], e.Event)
			}
		}
	}
	return pending
}

// hashOf returns a short hash of a value's JSON form.
func hashOf(value any) string {
	hash := sha256.New()
	_ = json.NewEncoder(hash).Encode(value) // journals and problems can always be encoded
	return hex.EncodeToString(hash.Sum(nil)[:8])
}
