package kv

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	bolt "go.etcd.io/bbolt"

	"grapevine/internal/base/diskwatch"
	"grapevine/kv/ephemeral"
)

// ErrLocked is returned by Open when another process has the store open.
var ErrLocked = errors.New("in use by another process")

// CorruptError means that a store's file is damaged. The file has not been changed.
type CorruptError struct {
	Path    string
	What    string // such as page 7, or revision 1.12
	Problem string
}

func (e *CorruptError) Error() string {
	return fmt.Sprintf("%s is corrupt and was left as it is: %s %s; put a backup in its place, or move it away to start empty",
		e.Path, e.What, e.Problem)
}

// corrupt returns a *CorruptError. The caller fills in the path.
func corrupt(problem, what string, args ...any) error {
	return &CorruptError{What: fmt.Sprintf(what, args...), Problem: problem}
}

// openDisk opens the store at path, or creates it, and reads its whole content.
func openDisk(path string, archived func(Entry) bool) (*disk, contents, error) {
	d, err := openFile(path)
	if err == nil {
		err = removeDraft(path)
	}
	if errors.Is(err, fs.ErrNotExist) {
		if err := createFile(path); err != nil {
			return nil, contents{}, explain(err, path)
		}
		d, err = openFile(path)
	}
	if err != nil {
		return nil, contents{}, explain(err, path)
	}
	found := contents{archive: archive{selects: archived}}
	if err := catchFaults(func() error { return d.db.View(d.loadInto(&found)) }); err != nil {
		return nil, contents{}, errors.Join(explain(err, path), d.abandon(err))
	}
	return d, found, nil
}

// explain converts an error from opening the file at path to one of the errors that Open documents.
func explain(err error, path string) error {
	var damage *CorruptError
	var newer *NewerError
	var broken *fault
	var record *ephemeral.RecordError
	switch {
	case errors.As(err, &record) && record.Format > record.Known:
		return &NewerError{Path: path, What: fmt.Sprintf("the record of local name %q", record.Name), Format: record.Format, Known: record.Known}
	case errors.As(err, &record):
		return &CorruptError{Path: path, What: fmt.Sprintf("the record of local name %q", record.Name), Problem: record.Problem}
	case errors.As(err, &damage):
		damage.Path = path
		return damage
	case errors.As(err, &newer):
		newer.Path = path
		return newer
	case errors.As(err, &broken):
		return &CorruptError{Path: path, What: "a page", Problem: "cannot be read: " + broken.Error()}
	case errors.Is(err, ErrLocked):
		return fmt.Errorf("store %s is %w", path, ErrLocked)
	case diskwatch.IsFull(err):
		return fmt.Errorf("store %s: %w: %w", path, ErrDiskFull, err)
	}
	if cause, ok := errors.AsType[*fs.PathError](err); ok {
		err = cause.Err // its path may be a temporary file, which the caller doesn't know
	}
	return fmt.Errorf("store %s: %w", path, err)
}

// createFile creates an empty store. It appears at path complete and synced, or not at all. So a truncated or
// empty file is known to be damaged.
func createFile(path string) error {
	draft, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+".new-*")
	if err != nil {
		return err
	}
	defer os.Remove(draft.Name())
	if err := errors.Join(draft.Close(), catchFaults(func() error { return fillFile(draft.Name()) })); err != nil {
		return err
	}
	// Unlike a rename, a link never replaces a file that another process has created meanwhile.
	if err := os.Link(draft.Name(), path); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return diskwatch.SyncFolder(filepath.Dir(path))
}

// fillFile writes an empty store, that is, its buckets and its superblock, to the file at path.
func fillFile(path string) error {
	db, err := bolt.Open(path, 0o600, nil)
	if err != nil {
		return err
	}
	err = db.Update(func(tx *bolt.Tx) error {
		for _, name := range buckets {
			if _, err := tx.CreateBucket(name); err != nil {
				return err
			}
		}
		start := newContents().view.head
		return tx.Bucket(bucketMeta).Put(superblockName, encodeSuperblock(superblock{head: start, base: start}))
	})
	return errors.Join(err, db.Close())
}

// openFile opens an existing store. It checks the pages while it holds the lock and before bbolt maps the file,
// because bbolt trusts them.
func openFile(path string) (*disk, error) {
	d := &disk{path: path, mapped: new(Mapped), commit: (*bolt.Tx).Commit}
	err := catchFaults(func() (err error) {
		d.db, err = bolt.Open(path, 0o600, &bolt.Options{
			// The freelist is written to disk (NoFreelistSync is off). Otherwise bbolt would rebuild it in a
			// goroutine of its own, where catchFaults can't recover a panic.
			FreelistType: bolt.FreelistMapType,
			OpenFile: func(path string, _ int, _ os.FileMode) (_ *os.File, err error) {
				d.file, err = lockFile(path)
				return d.file, err
			},
		})
		return err
	})
	if errors.As(err, new(*fault)) {
		return nil, errors.Join(err, release(d.file))
	}
	return d, err
}

// lockFile opens a store's file, locks it against other processes, and checks its pages. It returns ErrLocked if the file is in use.
func lockFile(path string) (*os.File, error) {
	file, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	err = syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	if errors.Is(err, syscall.EWOULDBLOCK) || err == nil && CheckPlace(path, file) != nil {
		err = ErrLocked // another process may have replaced the file since it was opened here
	}
	if err == nil {
		err = checkPages(file)
	}
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return file, nil
}

// release unlocks and closes the file. Closing alone is not enough after a fault in bbolt, because a memory mapping that is left
// behind would keep the lock.
func release(file *os.File) error {
	return errors.Join(syscall.Flock(int(file.Fd()), syscall.LOCK_UN), file.Close())
}

// abandon closes a file that could not be read because of err.
func (d *disk) abandon(err error) error {
	d.failed = err
	return d.close()
}
