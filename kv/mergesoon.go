package kv

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"grapevine/internal/base/diskwatch"
)

const (
	// maxUnsaved is the maximum number of merges that are not on disk yet. Further MergeSoon calls wait.
	maxUnsaved = 256
	// SaveWithin is the maximum of Soon.Gather.
	SaveWithin = 50 * time.Millisecond
)

// pendingChanges holds changes that readers see, but that are not in the file yet.
type pendingChanges struct {
	// saving is held while the file is written. Lock it after Store.writing, never before it.
	saving sync.Mutex

	mu      sync.Mutex // guards all below
	unsaved []fileChange
	// inFlight is how many of the first unsaved changes are being written.
	inFlight int
	// locals has the local values that SetLocalsAhead has changed only in memory. Store.local changes under mu too.
	locals map[string][]byte
	// busy means that a goroutine is saving the changes, or will save them soon.
	busy bool
	// failed is the error of the last attempt, or nil.
	failed error
}

// fileChange is what one merge changes in the file.
type fileChange struct {
	added, dropped []*step
	old, next      *state
	replaces       bool // next is a snapshot
}

// Soon configures when MergeSoon writes to the file.
type Soon struct {
	// Gather is how long to wait for further changes before writing, from 0 to SaveWithin.
	Gather time.Duration
	// Failed, if set, is called with the error if writing the file fails later. It runs in its own goroutine,
	// and Close waits for it.
	Failed func(error)
}

// MergeSoon applies commits in order, all or none, and returns before they are on disk: readers see them immediately, and the
// file gets them shortly afterwards. After a crash in between, the store is at an earlier revision, in a
// consistent state.
//
// Use it only for commits that are stored elsewhere, too: in raft's log, or on nodes from which they can be
// pulled again. After a failed write it first repeats that write, so that readers see no further
// changes that can't be written. Flush waits for pending writes.
//
// It returns the same errors as Merge.
func (s *Store) MergeSoon(soon Soon, commits ...Commit) error {
	if s.pending.mustFlush() {
		if err := s.Flush(); err != nil {
			return err
		}
	}
	return s.merge(commits, func(change fileChange) error {
		s.saveInBackground(change, soon)
		return nil
	})
}

// Flush waits until the file has all changes that readers saw before the call. It returns the same errors as Merge.
func (s *Store) Flush() error {
	switch {
	case s.isClosed():
		return ErrClosed
	case s.disk == nil:
		return nil
	}
	return s.useDisk(s.catchUp)
}

// mustFlush reports whether the last write has failed, or too many changes are waiting.
func (b *pendingChanges) mustFlush() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.failed != nil || len(b.unsaved) >= maxUnsaved
}

func (b *pendingChanges) hasAny() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.unsaved)+len(b.locals) > 0
}

func (b *pendingChanges) lastError() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.failed
}

// saveInBackground lets a goroutine save a change. The caller holds writing.
func (s *Store) saveInBackground(change fileChange, soon Soon) {
	b := &s.pending
	b.mu.Lock()
	defer b.mu.Unlock()
	b.unsaved = append(b.unsaved, change)
	if !b.busy {
		b.busy = true
		s.savers.Go(func() { s.runBackgroundSave(soon) })
	}
}

// runBackgroundSave writes the unsaved changes until there are none, or the disk fails.
func (s *Store) runBackgroundSave(soon Soon) {
	if soon.Gather > 0 {
		select {
		case <-time.After(min(soon.Gather, SaveWithin)):
		case <-s.closed: // Close waits
		}
	}
	for more := true; more; {
		err := s.useDisk(s.catchUp)
		if more = s.pending.continueSaving(err); err != nil && soon.Failed != nil {
			soon.Failed(err)
		}
	}
}

// continueSaving reports whether there is more to save. If not, the next change starts a new goroutine.
func (b *pendingChanges) continueSaving(err error) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.busy = err == nil && len(b.unsaved) > 0
	return b.busy
}

// save writes a change to the file, after all unsaved changes, and returns when it is synced. The caller holds writing.
func (s *Store) save(change fileChange) error {
	return s.saveNow(change.next, func() error {
		wasWritable := s.disk.failed == nil
		err := s.disk.saveChanges(change)
		if wasWritable && errors.Is(err, ErrReadOnly) {
			return fmt.Errorf("%w; %w", err, diskwatch.ErrUnsynced)
		}
		return err
	})
}

// saveNow writes the unsaved changes and then calls change, which writes next. The caller holds writing.
func (s *Store) saveNow(next *state, change func() error) error {
	return s.useDisk(func() error {
		if err := s.catchUp(); err != nil {
			return err
		}
		if err := change(); err != nil {
			return err
		}
		s.disk.saved = next
		return nil
	})
}

// catchUp writes the unsaved changes. Consecutive merges share one transaction. The caller holds saving.
func (s *Store) catchUp() error {
	for more := true; more; {
		changes := s.pending.beginSave(func(unsaved []fileChange) int {
			snapshot := slices.IndexFunc(unsaved, func(c fileChange) bool { return c.replaces })
			more = snapshot >= 0
			if more {
				return max(snapshot, 1)
			}
			return len(unsaved)
		})
		if len(changes) == 0 {
			return nil
		}
		err := s.disk.saveChanges(changes...)
		s.pending.endSave(err)
		if err != nil {
			return err
		}
		s.disk.saved = changes[len(changes)-1].next
	}
	return nil
}

// beginSave returns the oldest unsaved changes, and marks them as being written. count decides how many. They must not be modified
// until endSave.
func (b *pendingChanges) beginSave(count func(unsaved []fileChange) int) []fileChange {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.inFlight = count(b.unsaved)
	return b.unsaved[:b.inFlight]
}

// endSave records the result of writing the changes from beginSave. If err is nil, it removes them from the unsaved changes.
func (b *pendingChanges) endSave(err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.failed = err
	if err == nil {
		b.unsaved = append([]fileChange(nil), b.unsaved[b.inFlight:]...) // a copy keeps no replaced state alive
	}
	b.inFlight = 0
}

// finish writes the unsaved changes and closes the file. It does not repeat an error that an earlier write has already
// returned.
func (s *Store) finish() error {
	s.savers.Wait()
	return s.useDisk(func() error {
		reported := s.pending.lastError() != nil
		if s.disk.failed != nil && s.pending.hasAny() {
			_ = s.writeAnew() // the disk may work again
		}
		err := s.catchUp()
		if reported {
			err = nil
		}
		_ = s.savePendingLocals() // they are left only after an error, which AwaitLocals has returned
		return errors.Join(err, s.disk.close())
	})
}
