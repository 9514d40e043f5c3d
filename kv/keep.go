package kv

// Keep writes the current state to a file beside the store's file, and syncs it. ReadKept can read the file,
// lkg-EPOCH-REV.snap. Restore does the same when it replaces the state of another epoch. A store in memory does
// nothing. Errors: ErrClosed, ErrDiskFull, or the error from writing.
func (s *Store) Keep() error {
	switch {
	case s.isClosed():
		return ErrClosed
	case s.disk == nil:
		return nil
	}
	return s.useDisk(func() error { return s.disk.keep(s.now.Load()) })
}
