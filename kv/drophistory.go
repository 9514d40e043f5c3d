package kv

// DropFileHistory deletes the history and the archive in the store's file, so that GiveBack can free their disk space.
// In memory they stay. dropped reports whether the file had either. It returns the same errors as Merge.
func (s *Store) DropFileHistory() (dropped bool, err error) {
	if s.disk == nil || s.isClosed() {
		return false, nil
	}
	err = s.useDisk(func() (err error) {
		if err := s.catchUp(); err != nil {
			return err
		}
		dropped, err = s.disk.dropHistory(s.disk.saved.requests)
		return err
	})
	return dropped, err
}
