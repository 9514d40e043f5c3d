package kv

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"grapevine/internal/base/diskwatch"
)

// This file keeps a copy of a state that is about to be replaced, so that an operator can still recover its data. The copy is a
// snapshot file beside the store's file. For example, the state at revision 42 of epoch 1 is kept as lkg-1-42.snap.

// keptStates is the number of replaced states kept beside a store's file. The latest ones are kept.
const keptStates = 4

const (
	keptPrefix = "lkg-" // last known good
	keptSuffix = ".snap"
	// keptDraft is the temporary file that is written and then renamed. Its name is fixed, so that crashes leave at most one such
	// file.
	keptDraft = "lkg.new"
)

// keep writes a state that will be replaced to a file, and syncs it. It ignores an empty state.
func (d *disk) keep(old *state) error {
	if old.view.Len() == 0 {
		return nil
	}
	err := keepSnapshot(filepath.Dir(d.path), old.snapshot())
	if err == nil {
		return nil
	}
	err = fmt.Errorf("the state at revision %s can't be kept and is not replaced: %w", old.view.Rev(), err)
	if diskwatch.IsFull(err) {
		return fmt.Errorf("%w: %w", ErrDiskFull, err)
	}
	return err
}

func keepSnapshot(folder string, snapshot *Snapshot) error {
	path, kept := keptPath(folder, snapshot.Head())
	if kept {
		return nil
	}
	draft := filepath.Join(folder, keptDraft)
	if err := writeSynced(draft, snapshot); err != nil {
		os.Remove(draft) // if this fails, the next write overwrites it
		return err
	}
	if err := os.Rename(draft, path); err != nil {
		return err
	}
	forgetKept(folder, filepath.Base(path))
	return diskwatch.SyncFolder(folder)
}

// keptPath returns the path for the state at head, and whether it exists. If the state of another history has
// that name, a number is appended.
func keptPath(folder string, head Head) (path string, kept bool) {
	name := fmt.Sprintf("%s%d-%d", keptPrefix, head.Rev.Epoch, head.Rev.Rev)
	path = filepath.Join(folder, name+keptSuffix)
	for n := 2; ; n++ {
		there, err := keptHead(path)
		if errors.Is(err, fs.ErrNotExist) {
			return path, false
		}
		if err == nil && bytes.Equal(there.SigningBytes(), head.SigningBytes()) {
			return path, true
		}
		path = filepath.Join(folder, fmt.Sprintf("%s-%d%s", name, n, keptSuffix))
	}
}

// keptHead reads the head of the snapshot in a file.
func keptHead(path string) (Head, error) {
	file, err := os.Open(path)
	if err != nil {
		return Head{}, err
	}
	defer file.Close()
	prefix := make([]byte, SnapshotPrefixBytes)
	if _, err := io.ReadFull(file, prefix); err != nil {
		return Head{}, err
	}
	return DecodeSnapshotHead(prefix)
}

func writeSynced(path string, snapshot *Snapshot) error {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	_, err = snapshot.WriteTo(file)
	return errors.Join(err, file.Sync(), file.Close())
}

// forgetKept removes the oldest kept files in folder until keptStates remain. It never removes the file named latest. It ignores
// errors, because a surplus file does no harm.
func forgetKept(folder, latest string) {
	files, err := os.ReadDir(folder)
	if err != nil {
		return
	}
	written := map[string]time.Time{}
	var names []string
	for _, file := range files {
		name := file.Name()
		if !strings.HasPrefix(name, keptPrefix) || !strings.HasSuffix(name, keptSuffix) || name == latest {
			continue
		}
		if info, err := file.Info(); err == nil {
			written[name] = info.ModTime()
			names = append(names, name)
		}
	}
	slices.SortFunc(names, func(a, b string) int { return written[b].Compare(written[a]) })
	for _, name := range names[min(keptStates-1, len(names)):] {
		os.Remove(filepath.Join(folder, name))
	}
}
