package kv

import (
	"errors"
	"fmt"
	"math"
	"os"
	"slices"

	bolt "go.etcd.io/bbolt"

	"grapevine/internal/base/diskwatch"
	"grapevine/internal/base/xslices"
)

// This file writes the store's bbolt file. Each transaction also rewrites the superblock, a record that summarizes the file: the
// revisions at which its history begins and ends, and tallies of its records, by which Open detects missing data. A step is a commit
// together with the entries that it replaced. A request is the remembered id and result of a transaction.

var (
	// ErrDiskFull is returned if there is not enough disk space for a write. Nothing has changed, and writes
	// succeed again when there is space.
	ErrDiskFull = errors.New("disk is full")
	// ErrReadOnly is returned for a write whose outcome on disk is unknown, and for all later writes until Repair
	// succeeds, which undoes that write. Before, opening the file again shows whether it succeeded. Reads continue from memory.
	ErrReadOnly = errors.New("store is read-only since a write failed")
)

var (
	bucketMeta    = []byte("meta")  // superblockName -> superblock
	bucketEntries = []byte("op")    // key -> entry
	bucketHistory = []byte("hist")  // revName -> step
	bucketLocal   = []byte("local") // local name -> value
	// bucketRequests holds revName -> request, for commits that have left the history but whose ids are still
	// remembered. The ids of the others are in their steps. The bucket is created with the first write, because
	// files of version 1 lack it.
	bucketRequests = []byte("ids")

	buckets = [][]byte{bucketMeta, bucketEntries, bucketHistory, bucketLocal}
)

// disk is the store's file. It is read once, when it is opened, and after that only written. Only one goroutine
// at a time may use it.
type disk struct {
	path string
	file *os.File // the handle that bbolt uses
	db   *bolt.DB
	// mapped releases the memory of the mapped file.
	mapped     *Mapped
	superblock superblock
	// saved and local are what the file contains.
	saved  *state
	local  *locals
	closed bool
	// failed is the error after which the file must not be written any more, or nil.
	failed error
	// commit commits a transaction. Tests replace it to inject errors.
	commit func(*bolt.Tx) error
	// rewriteFrom overrides the constant rewriteFrom, unless it is 0. Only tests set it.
	rewriteFrom int64
}

// saveChanges writes committed transactions to the file, in order: it adds them to the history, updates the entries, and
// removes the oldest transactions from the history. The request ids of removed transactions are kept.
//
// The history keeps deleted values, so a delete needs space. If the disk is full, saveChanges deletes the history.
// A change that replaces the state must be the only one.
func (d *disk) saveChanges(changes ...fileChange) error {
	last := changes[len(changes)-1].next
	if changes[0].replaces {
		return d.replace(changes[0].old, last, d.local)
	}
	if slices.ContainsFunc(changes, fileChange.isDifference) {
		if err := d.keepIfReplaced(changes[0].old, last); err != nil {
			return err
		}
		return d.updateIfFits(func(tx *bolt.Tx, sb *superblock) error { return saveDifferences(tx, sb, changes[0].old, last) })
	}
	err := d.updateIfFits(func(tx *bolt.Tx, sb *superblock) error {
		for _, change := range changes {
			if err := saveChange(tx, sb, change, last.history.base.Rev); err != nil {
				return err
			}
		}
		return saveArchive(tx, changes[0].old.view.head, last)
	})
	if !errors.Is(err, ErrDiskFull) {
		return err
	}
	// This takes a transaction of its own: bbolt can reuse the pages of the history only in the next one.
	if _, err := d.dropHistory(changes[0].old.requests); err != nil {
		return err
	}
	return d.updateIfFits(func(tx *bolt.Tx, sb *superblock) error { return saveWithoutHistory(tx, sb, changes) })
}

// dropHistory deletes the history and the archive in the file, and reports whether there was anything to delete. kept must be the
// remembered requests at the file's newest revision. They are written to bucketRequests, because the steps that held their ids are
// gone.
func (d *disk) dropHistory(kept requests) (dropped bool, err error) {
	if d.failed != nil || (d.superblock.base == d.superblock.head && !d.hasArchive()) {
		return false, d.failed
	}
	return true, d.updateIfFits(func(tx *bolt.Tx, sb *superblock) error {
		err := dropPast(tx, sb)
		return errors.Join(err, replaceRequests(tx, sb, kept))
	})
}

// updateIfFits runs one synced transaction with update. If the disk is full, it also frees the space that the failed transaction has
// taken.
func (d *disk) updateIfFits(change func(*bolt.Tx, *superblock) error) error {
	err := d.update(change)
	if !errors.Is(err, ErrDiskFull) {
		return err
	}
	if problem := catchFaults(func() error { _, err := giveBack(d.db, d.file, 0, math.MaxInt64); return err }); problem != nil {
		return d.refuse(problem)
	}
	return err
}

// saveWithoutHistory writes the entries and the requests of the changes, and leaves the file without history and archive. It is the
// last resort on a full disk.
func saveWithoutHistory(tx *bolt.Tx, sb *superblock, changes []fileChange) error {
	for _, change := range changes {
		for _, s := range change.added {
			if err := saveEffects(tx, sb, s); err != nil {
				return err
			}
		}
	}
	before := sb.base.Rev
	old, next := changes[0].old, changes[len(changes)-1].next
	sb.head = next.view.head
	err := dropPast(tx, sb)
	return errors.Join(err, saveRequests(tx, sb, before, old.requests, next.requests))
}

// saveChange writes one merge. base is the revision at which the history will begin after the transaction. For
// steps up to base it updates only the entries: a step that deletes many keys contains all their values, and may
// be larger than the whole history may be.
func saveChange(tx *bolt.Tx, sb *superblock, c fileChange, base Rev) error {
	before := sb.base.Rev
	sb.head = c.next.view.head
	if before.Compare(c.next.history.base.Rev) < 0 { // otherwise the file already has less history than the memory
		sb.base = c.next.history.base
	}
	for _, s := range c.added {
		save := saveStep
		if s.commit.Rev.Compare(base) <= 0 {
			save = saveEffects
		}
		if err := save(tx, sb, s); err != nil {
			return err
		}
	}
	for _, s := range c.dropped {
		if err := tx.Bucket(bucketHistory).Delete(revName(s.commit.Rev)); err != nil {
			return err
		}
	}
	return saveRequests(tx, sb, before, c.old.requests, c.next.requests)
}

// saveStep applies a step to the entries in the file, and adds it to the file's history.
func saveStep(tx *bolt.Tx, sb *superblock, s *step) error {
	if err := saveEffects(tx, sb, s); err != nil {
		return err
	}
	return tx.Bucket(bucketHistory).Put(revName(s.commit.Rev), encodeStep(s))
}

// saveEffects applies a step to the entries in the file, without adding it to the history.
func saveEffects(tx *bolt.Tx, sb *superblock, s *step) error {
	for i, effect := range s.commit.Effects {
		if err := saveEffect(tx, sb, effect, s.before[i]); err != nil {
			return err
		}
	}
	return nil
}

func saveEffect(tx *bolt.Tx, sb *superblock, effect Effect, before *Entry) error {
	entries, key := tx.Bucket(bucketEntries), []byte(effect.Entry.Key)
	if before != nil {
		sb.entries.remove(entries.Get(key))
	}
	if effect.Deleted {
		return entries.Delete(key)
	}
	record := encodeEntry(effect.Entry)
	sb.entries.add(record)
	return entries.Put(key, record)
}

// saveRequests writes the requests of the commits that this transaction removes from the history, and deletes
// requests that are no longer remembered. before is the revision at which the history began before the
// transaction.
func saveRequests(tx *bolt.Tx, sb *superblock, before Rev, old, next requests) error {
	bucket := tx.Bucket(bucketRequests)
	leaving := next.until(sb.base.Rev)[len(next.until(before)):]
	for _, r := range leaving {
		if err := saveRequest(bucket, sb, r); err != nil {
			return err
		}
	}
	for _, r := range old.until(before) {
		if next.reach(r.result.Rev) {
			break
		}
		sb.requests.remove(encodeRequest(r))
		if err := bucket.Delete(revName(r.result.Rev)); err != nil {
			return err
		}
	}
	return nil
}

func saveRequest(bucket *bolt.Bucket, sb *superblock, r *request) error {
	record := encodeRequest(r)
	sb.requests.add(record)
	return bucket.Put(revName(r.result.Rev), record)
}

// saveLocals writes local values; a nil value deletes the name.
func (d *disk) saveLocals(values map[string][]byte) error {
	err := d.update(func(tx *bolt.Tx, sb *superblock) error {
		// bbolt splits pages only at the commit, so each insertion moves all greater names that the transaction has added to
		// the page. In a random order, 100,000 names take half a minute.
		for name, value := range xslices.ByKey(values) {
			before, _ := d.local.Get(name)
			if err := saveLocal(tx, sb, []byte(name), before.value, value); err != nil {
				return err
			}
		}
		return nil
	})
	if err == nil {
		d.local = withLocals(d.local, values)
	}
	return err
}

func saveLocal(tx *bolt.Tx, sb *superblock, name, old, value []byte) error {
	if old != nil {
		sb.local.remove(seal(localVersion, name, old))
	}
	if value == nil {
		return tx.Bucket(bucketLocal).Delete(name)
	}
	record := seal(localVersion, name, value)
	sb.local.add(record)
	return tx.Bucket(bucketLocal).Put(name, record)
}

// update runs one transaction and returns when it is synced. change updates the superblock according to what it
// writes.
func (d *disk) update(change func(*bolt.Tx, *superblock) error) error {
	if d.failed != nil {
		return d.failed
	}
	next := d.superblock
	err := catchFaults(func() error { return d.transact(change, &next) })
	if err != nil {
		return d.refuse(err)
	}
	d.superblock = next
	return nil
}

func (d *disk) transact(change func(*bolt.Tx, *superblock) error, next *superblock) error {
	tx, err := d.db.Begin(true)
	if err != nil {
		return err
	}
	d.mapped.Begun(tx)
	if _, err := tx.CreateBucketIfNotExists(bucketRequests); err != nil {
		return errors.Join(err, tx.Rollback())
	}
	if err := change(tx, next); err != nil {
		return errors.Join(err, tx.Rollback())
	}
	if err := tx.Bucket(bucketMeta).Put(superblockName, encodeSuperblock(*next)); err != nil {
		return errors.Join(err, tx.Rollback())
	}
	return d.commit(tx)
}

// refuse returns the error of a failed write. Further writes are possible only if the disk was full and the file
// is unchanged.
func (d *disk) refuse(err error) error {
	if diskwatch.IsFull(err) && d.unchanged() {
		return fmt.Errorf("%w: %s: %v", ErrDiskFull, d.path, err)
	}
	d.failed = fmt.Errorf("%w: %s: %w", ErrReadOnly, d.path, err)
	return d.failed
}

// unchanged reports whether the next transaction would be based on the last acknowledged superblock.
func (d *disk) unchanged() bool {
	same := false
	err := catchFaults(func() error {
		return d.db.View(func(tx *bolt.Tx) error {
			found, problem := decodeSuperblock(tx.Bucket(bucketMeta).Get(superblockName))
			same = problem == "" && found == d.superblock
			return nil
		})
	})
	return err == nil && same
}

// close closes bbolt. After a fault it only closes the file, because bbolt's locks may still be held and closing
// it could block forever.
func (d *disk) close() error {
	d.closed = true
	if errors.As(d.failed, new(*fault)) {
		return release(d.file)
	}
	if err := catchFaults(d.db.Close); err != nil {
		return fmt.Errorf("closing %s: %w", d.path, err)
	}
	return nil
}
