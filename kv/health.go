package kv

import (
	"cmp"
	"time"

	"grapevine/internal/base/diskwatch"
)

// Disk returns the health of the store's disk. Raft reports the health of its log there too.
func (s *Store) Disk() *diskwatch.Disk { return &s.health }

// useDisk calls use when no other goroutine uses the file. It waits for as long as the disk takes.
func (s *Store) useDisk(use func() error) error {
	s.pending.saving.Lock()
	defer s.pending.saving.Unlock()
	if s.disk.closed {
		return ErrClosed
	}
	defer s.health.EnterFor(diskwatch.WholeFile)() // each commit has a shorter limit
	err := use()
	s.health.Report(diskwatch.Store, cmp.Or(s.disk.failed, s.pending.lastError()))
	return err
}

// tryDisk calls use when no other goroutine uses the file, and waits for it for at most diskwatch.HangAfter. It returns
// diskwatch.ErrHangs after that time, or at once if the disk is known to hang. use may then still be running, or run later.
func (s *Store) tryDisk(use func() error) error {
	if s.health.Hangs() || s.overdue.Hangs() {
		return diskwatch.ErrHangs
	}
	done := make(chan error, 1)
	started := s.startSaver(func() {
		defer s.overdue.Enter()()
		done <- s.useDisk(use)
	})
	if !started {
		return ErrClosed
	}
	select {
	case err := <-done:
		return err
	case <-time.After(diskwatch.HangAfter):
		return diskwatch.ErrHangs
	}
}

// startSaver runs save in a goroutine for which Close waits. It returns false if the store is closed.
func (s *Store) startSaver(save func()) bool {
	s.pending.mu.Lock()
	defer s.pending.mu.Unlock()
	if s.isClosed() {
		return false
	}
	s.savers.Go(save)
	return true
}

// Repair makes the store writable again after ErrReadOnly, if the disk works again: it writes a new file from memory. The old file
// can't be trusted after a failed sync, because the kernel may have dropped its changed pages. Repair also writes the changes that
// have stayed in memory because the disk hung. It doesn't write commits that wait for disk space; SaveAhead does. It returns the same
// errors as Merge.
func (s *Store) Repair() error {
	if s.disk == nil {
		return nil
	}
	return s.useDisk(func() error {
		if s.disk.failed != nil {
			if err := s.writeAnew(); err != nil {
				return err
			}
		}
		if !s.pending.waitsForSpace() {
			if err := s.catchUp(); err != nil {
				return err
			}
		}
		return s.savePendingLocals()
	})
}

// writeAnew writes a new file that includes the unsaved changes. The caller holds saving.
func (s *Store) writeAnew() error {
	d := s.disk
	changes := s.pending.beginSave(func(unsaved []fileChange) int { return len(unsaved) })
	next := d.saved
	if len(changes) > 0 {
		next = changes[len(changes)-1].next
	}
	err := d.keepIfReplaced(d.saved, next)
	if err == nil {
		err = d.rewrite(next, d.local)
	}
	if err == nil {
		d.saved = next
	}
	s.pending.endSave(err)
	return err
}
