package kv

import (
	"bytes"
	"fmt"
	"sync"
	"sync/atomic"

	"grapevine/internal/base/xslices"
	"grapevine/kv/ephemeral"
)

// Mirror provides views of a state that is stored elsewhere, for programs that follow a store without being a node. It has no history
// and writes nothing. The hash in a view's head is made up by the mirror, and can't be compared with a store's hash. All methods may
// be called concurrently.
type Mirror struct {
	now atomic.Pointer[mirrored]

	mu sync.Mutex // held while now is replaced
}

// mirrored is a view of a Mirror, with the channel that is closed when the view is replaced.
type mirrored struct {
	view    View
	changed chan struct{}
}

// NewMirror returns an empty mirror at the zero revision.
func NewMirror() *Mirror {
	m := &Mirror{}
	m.now.Store(&mirrored{changed: make(chan struct{})})
	return m
}

// View returns the newest state.
func (m *Mirror) View() View { return m.now.Load().view }

// Changed returns a channel that is closed when the view is replaced. Call it before View, so that no change is
// missed.
func (m *Mirror) Changed() <-chan struct{} { return m.now.Load().changed }

// Replace sets the whole state at a revision. Unchanged entries are kept. The revision may be lower than the
// current one. After an error (a *KeyError, a *LimitError or an invalid owner), the view is unchanged.
func (m *Mirror) Replace(rev Rev, epochID [16]byte, entries []Entry) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	before := m.View()
	there := make(map[Key]bool, len(entries))
	events := make([]Event, 0, len(entries))
	for _, entry := range entries {
		there[entry.Key] = true
		events = append(events, Event{Entry: entry})
	}
	for entry := range before.Under("") {
		if !there[entry.Key] {
			events = append(events, Event{Type: EventDelete, Entry: entry})
		}
	}
	return m.change(before, rev, epochID, events)
}

// Apply applies the changes up to a revision, which may be the current one. It returns the same errors as Replace, and
// ErrGap if rev is before the current revision.
func (m *Mirror) Apply(rev Rev, events []Event) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	before := m.View()
	if rev.Compare(before.Rev()) < 0 {
		return fmt.Errorf("revision %s after %s: %w", rev, before.Rev(), ErrGap)
	}
	return m.change(before, rev, before.head.EpochID, events)
}

// change applies events. The caller holds mu.
func (m *Mirror) change(before View, rev Rev, epochID [16]byte, events []Event) error {
	for _, e := range events {
		if err := checkMirrored(e); err != nil {
			return err
		}
	}
	operators, own := before.keys.edit(), before.own.keys.edit()
	ownRev := Rev{Rev: before.own.mark.number() + 1}
	var moved, movedOwn []Key
	for _, e := range events {
		if !ephemeral.Is(e.Entry.Key) {
			moved = set(operators, e, moved)
			continue
		}
		// The source's revisions of ephemeral keys are useless here: they begin again when it restarts.
		e.Entry.CreateRev, e.Entry.ModRev = ownRev, ownRev
		movedOwn = set(own, e, movedOwn)
	}
	next := before
	if rev != before.head.Rev || epochID != before.head.EpochID || len(moved) > 0 {
		next.head = Head{Rev: rev, EpochID: epochID, Hash: before.head.Hash.next()}
		next.keys = operators.done()
		next.trail = before.trail.extend(before.head.Hash, xslices.Distinct(moved))
	}
	if len(movedOwn) > 0 {
		next.own = before.own.after(own, movedOwn)
	}
	if next.Is(before) {
		return nil
	}
	now := m.now.Load()
	m.now.Store(&mirrored{view: next, changed: make(chan struct{})})
	close(now.changed)
	return nil
}

// set applies an event, unless it changes nothing, and appends its key to moved.
func set(keys *treeEdit, e Event, moved []Key) []Key {
	shown := keys.get(e.Entry.Key)
	switch {
	case e.Type == EventDelete && shown == nil, e.Type == EventPut && sameMirrored(shown, e.Entry):
		return moved
	case e.Type == EventDelete:
		keys.delete(e.Entry.Key)
	default:
		keys.set(&e.Entry)
	}
	return append(moved, e.Entry.Key)
}

// sameMirrored reports whether putting next would leave the current entry, shown, unchanged. shown may be nil.
func sameMirrored(shown *Entry, next Entry) bool {
	if shown == nil || !bytes.Equal(shown.Value, next.Value) {
		return false
	}
	if next.Own != nil {
		return *shown.Own == *next.Own
	}
	return shown.ModRev == next.ModRev
}

// checkMirrored rejects events that no store sends.
func checkMirrored(e Event) error {
	entry := e.Entry
	if _, err := ParseKey(string(entry.Key)); err != nil {
		return err
	}
	switch {
	case e.Type == EventDelete:
		return nil
	case ephemeral.Is(entry.Key) && entry.Own == nil:
		return &KeyError{Key: string(entry.Key), Problem: "is an ephemeral key, but has no owner"}
	case entry.Own != nil:
		return ephemeral.Entry{Key: entry.Key, Value: entry.Value, Ownership: *entry.Own}.Check()
	case len(entry.Value) > MaxValueBytes:
		return &LimitError{Key: entry.Key, What: "the value's size in bytes", Got: len(entry.Value), Max: MaxValueBytes}
	}
	return nil
}
