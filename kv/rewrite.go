package kv

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	bolt "go.etcd.io/bbolt"

	"grapevine/internal/base/btree"
	"grapevine/internal/base/diskwatch"
)

const (
	// rewrittenSuffix is added to the store's path to name the new file while it is being written. The name is
	// fixed, so a crash leaves at most one such file, which the next Open removes.
	rewrittenSuffix = ".next"
	// rewriteStep is roughly how many bytes one transaction writes to a new file. bbolt
	// holds them in memory several times.
	rewriteStep = 4 << 20
)

// rewrite replaces the store's file with a new file that holds the state next and the local values. It takes little memory, regardless
// of the size of the state, and the new file has no free pages. A crash leaves either the complete old file or the complete new file.
// An error other than ErrReadOnly leaves the old file unchanged.
//
// The store stays locked: the new file is locked before it is renamed, and the old file is unlocked after that.
func (d *disk) rewrite(next *state, local *locals) error {
	draft := d.path + rewrittenSuffix
	made, err := writeFile(draft, d, next, local)
	if err != nil {
		os.Remove(draft) // if this fails, the next rewrite or Open removes it
		if diskwatch.IsFull(err) {
			return fmt.Errorf("%w: %s: %v", ErrDiskFull, draft, err)
		}
		return fmt.Errorf("writing %s: %w", draft, err)
	}
	if err := os.Rename(draft, d.path); err != nil {
		return errors.Join(err, made.close(), os.Remove(draft))
	}
	old := *d
	d.file = made.file
	d.db = made.db
	d.mapped = made.mapped
	d.superblock = made.superblock
	d.failed = nil
	if err := diskwatch.SyncFolder(filepath.Dir(d.path)); err != nil {
		d.failed = fmt.Errorf("%w: %s: %w", ErrReadOnly, d.path, err)
	}
	_ = old.close() // it was replaced, so an error does not matter
	return d.failed
}

// writeFile writes a new store file, and returns it synced, open and locked. It uses the commit function of old.
func writeFile(path string, old *disk, next *state, local *locals) (_ *disk, err error) {
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	if err := catchFaults(func() error { return fillFile(path) }); err != nil {
		return nil, err
	}
	d, err := openFile(path)
	if err != nil {
		return nil, err
	}
	d.commit, d.db.NoSync = old.commit, true
	w := &fileWriter{disk: d}
	err = catchFaults(func() error { return errors.Join(w.write(next, local), d.db.Sync()) })
	d.db.NoSync = false
	if err != nil {
		return nil, errors.Join(err, d.abandon(err))
	}
	return d, nil
}

// fileWriter fills a new file, in transactions of about rewriteStep.
type fileWriter struct {
	disk *disk
	tx   *bolt.Tx
	size int // bytes that are not committed yet
}

func (w *fileWriter) write(next *state, local *locals) error {
	var sb superblock
	sb.head, sb.base = next.view.head, next.history.base
	err := w.finish(w.putAll(next, local, &sb))
	w.disk.superblock = sb
	if err != nil || next.archive.selects == nil {
		return err
	}
	return w.disk.transact(func(tx *bolt.Tx, _ *superblock) error { return saveArchive(tx, Head{}, next) }, &sb)
}

// putAll writes all records except the archive's, adds them to the tallies in sb, and writes sb last.
func (w *fileWriter) putAll(next *state, local *locals, sb *superblock) error {
	for entry := range (View{keys: next.view.keys}).Under("") {
		record := encodeEntry(entry)
		sb.entries.add(record)
		if err := w.put(bucketEntries, []byte(entry.Key), record); err != nil {
			return err
		}
	}
	for _, s := range next.history.steps {
		if err := w.put(bucketHistory, revName(s.commit.Rev), encodeStep(s)); err != nil {
			return err
		}
	}
	for _, r := range next.requests.until(next.history.base.Rev) {
		record := encodeRequest(r)
		sb.requests.add(record)
		if err := w.put(bucketRequests, revName(r.result.Rev), record); err != nil {
			return err
		}
	}
	for v := range btree.WithPrefix(*local, "") {
		record := seal(localVersion, []byte(v.name), v.value)
		sb.local.add(record)
		if err := w.put(bucketLocal, []byte(v.name), record); err != nil {
			return err
		}
	}
	return w.put(bucketMeta, superblockName, encodeSuperblock(*sb))
}

// finish commits the last records, or rolls them back after an error.
func (w *fileWriter) finish(err error) error {
	if w.tx == nil {
		return err
	}
	if err != nil {
		return errors.Join(err, w.tx.Rollback())
	}
	return w.disk.commit(w.tx)
}

func (w *fileWriter) put(bucket, name, record []byte) (err error) {
	if w.tx == nil {
		if w.tx, err = w.disk.db.Begin(true); err != nil {
			return err
		}
		w.disk.mapped.Begun(w.tx)
	}
	into, err := w.tx.CreateBucketIfNotExists(bucket)
	if err != nil {
		return err
	}
	into.FillPercent = 1 // names come in ascending order, so pages need no room for later inserts
	if err := into.Put(name, record); err != nil {
		return err
	}
	if w.size += len(name) + len(record); w.size < rewriteStep {
		return nil
	}
	tx := w.tx
	w.tx, w.size = nil, 0
	return w.disk.commit(tx)
}

// removeDraft removes the unfinished new file that a crash may have left. The caller must hold the store's lock.
func removeDraft(path string) error {
	if err := os.Remove(path + rewrittenSuffix); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// rewriteFrom is the number of bytes by which a restored state must differ from the old one to be written to a
// new file. A smaller difference is written to the old file, in one transaction that is held in memory.
const rewriteFrom = 16 << 20

// differsMuch reports whether the two states differ by at least rewriteFrom bytes.
func (d *disk) differsMuch(old, next *state) bool {
	most, size := cmp.Or(d.rewriteFrom, rewriteFrom), int64(0)
	for before, after := range old.view.keys.differences(next.view.keys) {
		if after != nil {
			size += after.size()
		}
		if before != nil {
			size += before.size()
		}
		if size >= most {
			return true
		}
	}
	return false
}
