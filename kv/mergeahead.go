package kv

import (
	"errors"
	"slices"

	bolt "go.etcd.io/bbolt"
)

// MergeAhead is like Merge, but also succeeds on a full disk. Readers then see the commits before they are in the file.
// A crash loses such commits, so use MergeAhead only for commits that other nodes can send again. SaveAhead writes the
// commits to the file. A later merge also writes them if it makes the store no larger than its state in the file,
// because this needs little space.
//
// MergeAhead returns the same errors as Merge, except ErrDiskFull.
func (s *Store) MergeAhead(commits ...Commit) error {
	return s.merge(commits, s.saveOrHold)
}

// SaveAhead writes the commits that MergeAhead could not write. Errors are those of Merge.
func (s *Store) SaveAhead() error {
	s.pending.mu.Lock()
	ahead := s.pending.isAhead()
	s.pending.mu.Unlock()
	if !ahead {
		return nil
	}
	return s.Flush()
}

// isAhead reports whether commits wait for space on a full disk, see MergeAhead. The caller holds mu.
func (b *pendingChanges) isAhead() bool { return len(b.unsaved) > 0 && b.unsaved[0].isDifference() }

// saveOrHold writes the unsaved changes and one more, or keeps them in memory if the disk is full. The caller holds
// writing.
func (s *Store) saveOrHold(change fileChange) error {
	b := &s.pending
	b.saving.Lock()
	defer b.saving.Unlock()
	b.mu.Lock()
	before := b.unsaved
	b.unsaved = append(slices.Clip(before), change)
	shrinks := change.next.view.Size() <= b.unsaved[0].old.view.Size()
	tries := shrinks || !b.isAhead() && !change.isDifference()
	b.mu.Unlock()
	err := ErrDiskFull // unless the changes may fit
	if tries {
		err = s.catchUp()
	}
	if err == nil {
		return nil
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if !errors.Is(err, ErrDiskFull) {
		b.unsaved = before
		return err
	}
	b.unsaved = []fileChange{{old: b.unsaved[0].old, next: change.next}}
	return nil
}

// isDifference reports whether a change contains only the state before and the state after its merges, but not
// the merged commits.
func (c fileChange) isDifference() bool { return c.added == nil }

// saveDifferences writes the entries that differ between two states. The file's history is empty afterwards.
func saveDifferences(tx *bolt.Tx, sb *superblock, old, next *state) error {
	for before, after := range old.view.keys.differences(next.view.keys) {
		if err := saveDifference(tx, sb, before, after); err != nil {
			return err
		}
	}
	sb.head = next.view.head
	err := dropPast(tx, sb)
	return errors.Join(err, replaceRequests(tx, sb, next.requests))
}
