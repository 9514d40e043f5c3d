package kv

// DropFileHistory deletes the history and the archive in the store's file, so that GiveBack can free their disk space.
// In memory they stay. dropped reports whether the file had either. Errors are those of Merge.
func (s *Store) DropFileHistory() (dropped bool, err error) {
	s.writing.Lock()
	defer s.writing.Unlock()
	if s.disk == nil || s.isClosed() {
		return false, nil
	}
	err = s.saveNow(func() (err error) {
		dropped, err = s.disk.dropHistory(s.now.Load().requests)
		return err
	})
	return dropped, err
}
