package tail

import "slices"

// keptPerCode is the number of recent failures that are kept of each code, and of the backends' 5xx.
const keptPerCode = 256

// ring has the recent failures of one code. If it is full, the most frequent kind loses its oldest.
type ring struct {
	entries []entry // the oldest first
	counts  map[kind]*int
}

type entry struct {
	record *Record
	count  *int // of its kind
}

func (r *ring) add(record *Record) {
	count := r.counts[record.kind()]
	if count == nil {
		count = new(int)
		r.counts[record.kind()] = count
	}
	*count++
	r.entries = append(r.entries, entry{record, count})
	if len(r.entries) <= keptPerCode {
		return
	}
	at := 0
	for i, e := range r.entries {
		if *e.count > *r.entries[at].count {
			at = i
		}
	}
	evicted := r.entries[at]
	*evicted.count--
	if *evicted.count == 0 {
		delete(r.counts, evicted.record.kind())
	}
	r.entries = slices.Delete(r.entries, at, at+1)
}

// recent returns the newest failures that match.
func (r *Recorder) recent(m matcher, limit int) (b Batch) {
	r.mu.Lock()
	for _, f := range r.codes {
		for _, e := range f.recent.entries {
			if !m.rejects(e.record) {
				b.Requests = append(b.Requests, e.record)
			}
		}
	}
	r.mu.Unlock()
	b.keepNewest(limit)
	return b
}
