package kv

import (
	"errors"
	"slices"

	bolt "go.etcd.io/bbolt"

	"grapevine/internal/base/diskwatch"
)

// MergeAhead is like Merge, but also succeeds on a full, failing or hanging disk. Readers then see the commits before they
// are in the file. A crash loses such commits, so use MergeAhead only for commits that other nodes can send again.
// SaveAhead or Repair writes the commits to the file. A later merge also writes them if it makes the store no larger than its
// state in the file, because this needs little space.
//
// MergeAhead returns the same errors as Merge, except the errors of the disk.
func (s *Store) MergeAhead(commits ...Commit) error {
	return s.merge(commits, s.saveOrDefer)
}

// SaveAhead writes the commits that MergeAhead could not write to a full disk. It returns the same errors as Merge.
func (s *Store) SaveAhead() error {
	if !s.pending.waitsForSpace() {
		return nil
	}
	return s.Flush()
}

// waitsForSpace reports whether commits are only in memory because the disk was full.
func (b *pendingChanges) waitsForSpace() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.unsaved) > 0 && b.unsaved[0].isDifference() && errors.Is(b.failed, ErrDiskFull)
}

// saveOrDefer writes the unsaved changes and one more, or keeps them in memory if the disk is full, fails or hangs. The caller
// holds writing.
func (s *Store) saveOrDefer(change fileChange) error {
	b := &s.pending
	wasFull := b.waitsForSpace()
	b.mu.Lock()
	b.unsaved = append(b.unsaved, change)
	shrinks := change.next.view.Size() <= b.unsaved[0].old.view.Size()
	b.mu.Unlock()
	err := ErrDiskFull // unless the changes may fit
	if shrinks || !wasFull {
		err = s.tryDisk(s.catchUp)
	}
	if err == nil {
		return nil
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	// A difference limits the memory, but costs the file its history. A short hang is not worth that.
	isShortHang := errors.Is(err, diskwatch.ErrHangs) && len(b.unsaved) < maxUnsaved
	if !isShortHang && len(b.unsaved) > b.inFlight {
		difference := fileChange{old: b.unsaved[b.inFlight].old, next: change.next}
		b.unsaved = append(slices.Clone(b.unsaved[:b.inFlight]), difference)
	}
	return nil
}

// isDifference reports whether a change contains only the state before and the state after its merges, but not
// the merged commits.
func (c fileChange) isDifference() bool { return c.added == nil && !c.replaces }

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
