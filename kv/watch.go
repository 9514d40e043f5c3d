package kv

import "context"

// EventType is the kind of an Event.
type EventType int

const (
	EventPut EventType = iota
	EventDelete
)

// Event is one change of one key. For a delete, Entry contains only the key, and the author, time and revision
// (ModRev) of the delete.
type Event struct {
	Type  EventType
	Entry Entry
}

// Batch contains all changes of one revision under the watched prefix, sorted by key. For ephemeral keys, which
// have no revisions, it contains the changes since the last batch, and Rev is the watcher's current revision of
// the operators' keys.
type Batch struct {
	Rev    Rev
	Events []Event
}

// Watcher reads the history forward from a revision. It is a cursor without a queue. If it is too slow for the
// kept history, it gets a *CompactedError. It need not be closed. Only one goroutine may use it.
type Watcher struct {
	store   *Store
	prefix  string
	cursor  Rev   // the last revision that Next has returned or skipped
	hash    Hash  // the history's hash at the cursor: after a restore, the same revision may belong to another history
	owned   owned // the ephemeral keys as last reported
	resumed bool  // report all current ephemeral keys as new
}

// Watch returns a watcher of the keys under prefix, beginning after the revision since; the zero Rev means the
// current one. It returns a *CompactedError if since is too old, belongs to another history, or is above the
// head, which happens after an older state was restored.
//
// Ephemeral keys have no revisions. A watcher that begins at a revision first gets all current ones, and the
// known deletes; see Batch.
func (s *Store) Watch(prefix string, since Rev) (*Watcher, error) {
	now, resumed := s.now.Load(), true
	if since.IsZero() {
		since, resumed = now.view.Rev(), false
	}
	steps, err := now.history.after(since)
	if err != nil {
		return nil, err
	}
	w := &Watcher{store: s, prefix: prefix, cursor: since, hash: now.history.before(steps), resumed: resumed}
	if !resumed {
		w.owned = now.view.own
	}
	return w, nil
}

// Follow returns the current view, and a watcher of all later changes under prefix.
func (s *Store) Follow(prefix string) (View, *Watcher) {
	now := s.now.Load()
	view := now.view
	return view, &Watcher{store: s, prefix: prefix, cursor: view.Rev(), hash: view.head.Hash, owned: view.own}
}

// Next waits for the next revision that changes a watched key. After an error of ctx it can be called again.
// After a *CompactedError the caller has to start again from a View. ErrClosed is permanent. After a Restore,
// the watcher continues if its position is in the restored history, else it gets a *CompactedError.
func (w *Watcher) Next(ctx context.Context) (Batch, error) {
	for {
		if err := ctx.Err(); err != nil {
			return Batch{}, err
		}
		now := w.store.now.Load()
		batch, err := w.advance(now.history)
		if err != nil || len(batch.Events) > 0 {
			return batch, err
		}
		if events := w.ownedEvents(now.view.own); len(events) > 0 {
			return Batch{Rev: w.cursor, Events: events}, nil
		}
		select {
		case <-now.changed:
		case <-w.store.closed:
			return Batch{}, ErrClosed
		case <-ctx.Done():
		}
	}
}

// Rev returns the revision up to which Next has returned everything. It also advances past revisions that change
// no watched key, so that a watcher of a quiet prefix can resume from it.
func (w *Watcher) Rev() Rev { return w.cursor }

// advance moves the cursor to the next revision that changes a watched key, and returns its batch. If there is none, it moves the
// cursor to the end of h, and returns an empty batch.
func (w *Watcher) advance(h history) (Batch, error) {
	steps, err := h.after(w.cursor)
	if err != nil {
		return Batch{}, err
	}
	if h.before(steps) != w.hash {
		return Batch{}, &CompactedError{Asked: w.cursor, Oldest: h.base.Rev}
	}
	for _, s := range steps {
		w.cursor, w.hash = s.commit.Rev, s.commit.Hash
		if events := s.events(w.prefix); len(events) > 0 {
			return Batch{Rev: w.cursor, Events: events}, nil
		}
	}
	return Batch{}, nil
}

// events returns an event for each key under prefix that the step's commit has changed.
func (s *step) events(prefix string) []Event {
	var events []Event
	for _, effect := range s.commit.Effects {
		if !Under(prefix, effect.Entry.Key) {
			continue
		}
		event := Event{Entry: s.commit.entry(effect)}
		if effect.Deleted {
			event.Type = EventDelete
		}
		events = append(events, event)
	}
	return events
}
