package kv

import (
	"fmt"
	"slices"
	"time"
)

// Limits of the archive. When either is exceeded, the oldest changes are removed.
const (
	archiveRevs  = 5_000
	archiveBytes = 32 << 20
)

// Archive is a second, longer history, which has only the changes to the entries that Options.Archived selects. Writes of other
// entries push old revisions out of the store's history, but not out of the archive. It is immutable. See
// docs/design/replication.md#the-archive.
type Archive struct{ now *state }

// Archive returns the archive up to the newest revision. The store must have been opened with Options.Archived.
func (s *Store) Archive() Archive { return Archive{s.now.Load()} }

// Oldest returns the revision before the first change in the archive or the history.
func (a Archive) Oldest() Rev {
	if a.now.history.base.Rev.Compare(a.now.archive.base) < 0 {
		return a.now.history.base.Rev
	}
	return a.now.archive.base
}

// History returns the commits after since that changed a key under prefix, oldest first. The zero Rev means Oldest. Commits that have
// left the store's history come from the archive. These have only the effects on selected entries, no values, and no hashes.
func (a Archive) History(prefix string, since Rev) ([]Commit, error) {
	if since.IsZero() {
		since = a.Oldest()
	}
	base := a.now.history.base.Rev
	if since.Compare(base) >= 0 {
		return a.now.commits(prefix, since, 0)
	}
	if since.Compare(a.Oldest()) < 0 {
		return nil, &CompactedError{Asked: since, Oldest: a.Oldest()}
	}
	var older []Commit
	for _, c := range a.now.archive.after(since) {
		if c.commit.Rev.Compare(base) <= 0 && c.touches(prefix) {
			older = append(older, c.commit)
		}
	}
	newer, err := a.now.commits(prefix, base, 0)
	return append(older, newer...), err
}

// Previous returns the revision that this node had before rev. That is rev.Previous(), unless the archive shows that the node reached
// rev with a snapshot, and skipped the revisions in between.
func (a Archive) Previous(rev Rev) Rev {
	previous := rev.Previous()
	later := a.now.archive.after(previous)
	if len(later) > 0 && later[0].commit.Rev == rev {
		return later[0].since
	}
	return previous
}

// At returns the newest view with the changes to selected entries after rev undone. All other entries are the newest
// entries, and the head has only a revision. It returns the same errors as Store.At.
func (a Archive) At(rev Rev) (View, error) {
	err := a.now.view.checkReached(rev)
	if err != nil {
		return View{}, err
	}
	if rev.Compare(a.now.archive.base) < 0 {
		return View{}, &CompactedError{Asked: rev, Oldest: a.Oldest()}
	}
	keys := a.now.view.keys.edit()
	for _, c := range slices.Backward(a.now.archive.after(rev)) {
		if c.since.Compare(rev) < 0 {
			return View{}, fmt.Errorf("%w: this node went from revision %s to %s with a snapshot; ask another node",
				&CompactedError{Asked: rev, Oldest: c.commit.Rev}, c.since, c.commit.Rev)
		}
		c.undo(keys)
	}
	return View{head: Head{Rev: rev}, keys: keys.done()}, nil
}

// Replaced yields the entries that the archived changes have overwritten or deleted, the oldest first.
func (a Archive) Replaced(yield func(Entry) bool) {
	for _, c := range a.now.archive.changes {
		for _, e := range c.before {
			if e != nil && !yield(*e) {
				return
			}
		}
	}
}

// archive holds all changes to selected entries after base. It is immutable. The zero value means that the store has none.
type archive struct {
	selects func(Entry) bool
	base    Rev
	changes []archivedChange
	bytes   int64 // sum of the changes' sizes
}

// archivedChange is the part of a commit or a snapshot that concerns selected entries. An undo needs only the replaced
// entries, so the effects have no values.
type archivedChange struct {
	*step
	since Rev // the revision before the change; after a snapshot, the revisions between since and commit.Rev are unknown
}

// restart returns an empty archive that begins at base.
func (a archive) restart(base Rev) archive { return archive{selects: a.selects, base: base} }

// after returns the changes after rev.
func (a archive) after(rev Rev) []archivedChange {
	first, _ := slices.BinarySearchFunc(a.changes, rev.Next(), func(c archivedChange, rev Rev) int { return c.commit.Rev.Compare(rev) })
	return a.changes[first:]
}

// extend adds the steps that change selected entries. The result may share memory with a, so a must be extended only once.
func (a archive) extend(steps []*step) archive {
	if a.selects == nil {
		return a
	}
	for _, s := range steps {
		part := &step{commit: Commit{Rev: s.commit.Rev, By: s.commit.By, Message: s.commit.Message, At: s.commit.At}}
		for i, effect := range s.commit.Effects {
			after := &effect.Entry
			if effect.Deleted {
				after = nil
			}
			a.note(part, s.before[i], after)
		}
		if len(part.before) > 0 {
			a = a.with(archivedChange{step: part, since: s.commit.Rev.Previous()})
		}
	}
	return a
}

// skip returns the archive after a snapshot has replaced the view old with next. It adds their difference as one change. The result is
// an empty archive for a new store, and if the snapshot visibly belongs to another history.
func (a archive) skip(old, next View) archive {
	if a.selects == nil || old.head.Hash == next.head.Hash {
		return a
	}
	isNew := old.Rev().Rev == 0
	if isNew || old.head.EpochID != next.head.EpochID || old.Rev().Compare(next.Rev()) >= 0 {
		return a.restart(next.Rev())
	}
	message := fmt.Sprintf("all changes after revision %d, which this node received together", old.Rev().Rev)
	part := &step{commit: Commit{Rev: next.Rev(), By: "(snapshot)", Message: message, At: canonicalTime(time.Now())}}
	for before, after := range old.keys.differences(next.keys) {
		if after != nil && after.ModRev.Compare(old.Rev()) <= 0 {
			return a.restart(next.Rev())
		}
		a.note(part, before, after)
	}
	return a.with(archivedChange{step: part, since: old.Rev()})
}

// note adds the change of one key to s. An entry that is not selected counts as absent.
func (a archive) note(s *step, before, after *Entry) {
	was := before != nil && a.selects(*before)
	is := after != nil && a.selects(*after)
	var effect Effect
	switch {
	case was && is:
		effect.Entry = Entry{Key: after.Key, Version: before.Version + 1}
	case was:
		effect = Effect{Entry: Entry{Key: before.Key}, Deleted: true}
	case is:
		effect.Entry = Entry{Key: after.Key, Version: 1}
		before = nil
	default:
		return
	}
	s.commit.Effects = append(s.commit.Effects, effect)
	s.before = append(s.before, before)
}

// with appends a change, and removes the oldest ones that exceed the limits.
func (a archive) with(c archivedChange) archive {
	a.changes = append(a.changes, c)
	a.bytes += c.size()
	n := 0
	for len(a.changes)-n > archiveRevs || a.bytes > archiveBytes {
		a.bytes -= a.changes[n].size()
		a.base = a.changes[n].commit.Rev
		n++
	}
	if n > 0 {
		a.changes = slices.Clone(a.changes[n:]) // so that the removed ones can be garbage collected
	}
	return a
}
