package consensus

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"

	"grapevine/internal/base/diskwatch"
	"grapevine/kv"
)

// rewriteLog replaces a closed log with a synced copy. After a failed sync, the kernel may show pages that it will never
// write. The copy has every transaction that was synced before, and is checked like any log when it is opened.
func rewriteLog(dir string) error {
	path := filepath.Join(dir, logFile)
	old, err := os.Open(path)
	if err != nil {
		return err
	}
	defer old.Close()
	draft, err := os.OpenFile(path+".new", os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	defer os.Remove(draft.Name())
	_, err = io.Copy(draft, struct{ io.Reader }{old}) // given two files, the kernel might only share their blocks
	if err := errors.Join(err, draft.Sync(), draft.Close()); err != nil {
		return err
	}
	if err := os.Rename(draft.Name(), path); err != nil {
		return err
	}
	return diskwatch.SyncFolder(dir)
}

// dropDamaged deletes the damaged entries if the newest snapshot, which may be nil, replaces them. Otherwise it returns
// ErrRejoin, because the node no longer knows what it has confirmed.
func (s *logStore) dropDamaged(newest *raft.SnapshotMeta) error {
	switch {
	case s.damaged == 0:
		return nil
	case newest != nil && s.damaged < newest.Index:
		return s.DeleteRange(0, s.damaged)
	}
	damage := &kv.CorruptError{Path: s.db.Path(), What: fmt.Sprint("entry ", s.damaged), Problem: errChecksum.Error()}
	return fmt.Errorf("%w: %w", ErrRejoin, damage)
}
