package diskwatch

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// This file makes changes to files and folders durable.

// SyncFolder syncs a folder, so that new names in it survive a power failure.
func SyncFolder(path string) error {
	folder, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(folder.Sync(), folder.Close())
}

// WriteFile creates or replaces a file that only its owner may read. After a crash, the file has either its old or its
// new content.
func WriteFile(path string, data []byte) error {
	// Remove a draft that an earlier crash has left, because it may have another mode.
	draft := path + ".new"
	if err := os.Remove(draft); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	file, err := os.OpenFile(draft, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = file.Write(data)
	if err = errors.Join(err, file.Sync(), file.Close()); err != nil {
		return err
	}
	if err := os.Rename(draft, path); err != nil {
		return err
	}
	return SyncFolder(filepath.Dir(path))
}
