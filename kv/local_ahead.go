package kv

import (
	"bytes"
	"maps"
)

// SetLocalsAhead is like SetLocals, but never waits for the disk, and returns none of its errors. Readers see the values at
// once. The file gets them in the background, or after an error with Repair.
func (s *Store) SetLocalsAhead(values map[string][]byte) error {
	if s.disk == nil {
		return s.SetLocals(values)
	}
	if err := s.checkLocals(values); err != nil || len(values) == 0 {
		return err
	}
	b := &s.pending
	b.mu.Lock()
	isFirst := len(b.locals) == 0
	if isFirst {
		b.locals = map[string][]byte{}
	}
	maps.Copy(b.locals, values)
	s.local.Store(withLocals(s.local.Load(), values))
	b.mu.Unlock()
	if isFirst {
		s.startSaver(func() { _ = s.useDisk(s.savePendingLocals) })
	}
	return nil
}

// AwaitLocals returns nil when the file has the values of all earlier calls of SetLocalsAhead. It returns an error if the disk
// fails, or within a few seconds if it hangs.
func (s *Store) AwaitLocals() error {
	if len(s.pending.unsavedLocals()) == 0 {
		return nil
	}
	return s.tryDisk(s.savePendingLocals)
}

func (b *pendingChanges) unsavedLocals() map[string][]byte {
	b.mu.Lock()
	defer b.mu.Unlock()
	return maps.Clone(b.locals)
}

// savePendingLocals writes the local values that are only in memory, until there are none. The caller holds saving.
func (s *Store) savePendingLocals() error {
	b := &s.pending
	for unsaved := b.unsavedLocals(); len(unsaved) > 0; unsaved = b.unsavedLocals() {
		if err := s.disk.saveLocals(unsaved); err != nil {
			return err
		}
		b.mu.Lock()
		maps.DeleteFunc(b.locals, func(name string, value []byte) bool {
			saved, there := s.disk.local.Get(name)
			return there == (value != nil) && bytes.Equal(saved.value, value)
		})
		b.mu.Unlock()
	}
	return nil
}
