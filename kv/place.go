package kv

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"syscall"
)

// LostError is returned if an open file is no longer at its path, because it was deleted or replaced. Everything
// written to it is lost when the process ends.
type LostError struct{ Path string }

func (e *LostError) Error() string {
	return fmt.Sprintf("%s was deleted or replaced while it was in use", e.Path)
}

// CheckPlace returns a *LostError if path no longer leads to the open file. If this can't be determined, it returns
// nil.
func CheckPlace(path string, file *os.File) error {
	opened, err := file.Stat()
	if err != nil {
		return nil
	}
	there, err := os.Stat(path)
	gone := errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR)
	if gone || err == nil && !os.SameFile(opened, there) {
		return &LostError{Path: path}
	}
	return nil
}

// CheckPlace calls the function CheckPlace for the store's file, unless the file is being written.
func (s *Store) CheckPlace() error {
	if s.disk == nil || !s.pending.saving.TryLock() {
		return nil
	}
	defer s.pending.saving.Unlock()
	defer s.health.Enter()()
	return CheckPlace(s.disk.path, s.disk.file)
}
