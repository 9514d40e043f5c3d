package kv

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"

	bolt "go.etcd.io/bbolt"

	"grapevine/kv/codec"
)

var (
	bucketArchive     = []byte("archive") // revName -> archivedChange; created with the first one
	archiveLedgerName = []byte("archive") // in bucketMeta
)

// archiveLedger verifies the archive in the file. It is not part of the ledger, because earlier releases write the file
// without updating the archive.
type archiveLedger struct {
	base, head Rev  // the records are all changes after base, up to head
	hash       Hash // at head
	records    tally
}

// saveArchive brings the file's archive up to next. from is the file's head before the transaction.
func saveArchive(tx *bolt.Tx, from Head, next *state) error {
	a := next.archive
	if a.selects == nil {
		return nil
	}
	l, problem := decodeArchiveLedger(tx.Bucket(bucketMeta).Get(archiveLedgerName))
	if problem != "" || l.hash != from.Hash || a.base == next.view.Rev() {
		l = archiveLedger{base: a.base, head: a.base}
		err := deleteArchive(tx)
		if err != nil {
			return err
		}
	}
	if l.base.Compare(a.base) < 0 { // otherwise the file has less than the memory, after a full disk
		l.base = a.base
		err := l.trim(tx.Bucket(bucketArchive))
		if err != nil {
			return err
		}
	}
	for _, c := range a.after(l.head) {
		bucket, err := tx.CreateBucketIfNotExists(bucketArchive)
		if err != nil {
			return err
		}
		bucket.FillPercent = 1 // names come in ascending order
		record := encodeArchived(c)
		l.records.add(record)
		err = bucket.Put(revName(c.commit.Rev), record)
		if err != nil {
			return err
		}
	}
	return l.save(tx, next.view.head)
}

// trim deletes the records up to base. bucket may be nil.
func (l *archiveLedger) trim(bucket *bolt.Bucket) error {
	for l.records.count > 0 {
		name, record := bucket.Cursor().First()
		if bytes.Compare(name, revName(l.base)) > 0 {
			break
		}
		l.records.remove(record)
		err := bucket.Delete(name)
		if err != nil {
			return err
		}
	}
	return nil
}

// dropPast deletes the history and the archive in the file, to free space. Both begin again at the ledger's head.
func dropPast(tx *bolt.Tx, l *ledger) error {
	l.base = l.head
	_, err := emptied(tx, bucketHistory)
	return errors.Join(err, deleteArchive(tx), archiveLedger{base: l.head.Rev}.save(tx, l.head))
}

func deleteArchive(tx *bolt.Tx) error {
	if tx.Bucket(bucketArchive) == nil {
		return nil
	}
	return tx.DeleteBucket(bucketArchive)
}

// hasArchive reports whether the file has archived changes. If it can't be read, the next write reports that.
func (d *disk) hasArchive() (found bool) {
	_ = catchFaults(func() error {
		return d.db.View(func(tx *bolt.Tx) error {
			found = tx.Bucket(bucketArchive) != nil
			return nil
		})
	})
	return found
}

// loadArchive reads the archive, and adds the commits that an earlier release has written since. If h doesn't have them
// all, the archive has a gap of unknown content, and is made again from h.
func loadArchive(tx *bolt.Tx, a archive, h history, mapped *Mapped) (archive, error) {
	record := tx.Bucket(bucketMeta).Get(archiveLedgerName)
	if record == nil || a.selects == nil {
		return a.restart(h.base.Rev).extend(h.steps), nil
	}
	l, problem := decodeArchiveLedger(record)
	if problem != "" {
		return a, unreadable(record, archiveVersion, problem, "the ledger of the archive")
	}
	missed, err := h.after(l.head)
	if err != nil || h.before(missed) != l.hash {
		return a.restart(h.base.Rev).extend(h.steps), nil
	}
	a = a.restart(l.base)
	var seen tally
	bucket := tx.Bucket(bucketArchive)
	if bucket != nil {
		err = bucket.ForEach(func(name, record []byte) error {
			c, problem := decodeArchived(name, record)
			if problem != "" {
				return unreadable(record, archiveVersion, problem, "the record %x of the archive", name)
			}
			seen.add(record)
			mapped.Used(tx, len(record))
			a = a.with(c)
			return nil
		})
	}
	if err == nil && seen != l.records {
		err = corrupt(fmt.Sprintf("is incomplete or outdated: found %d changes, want %d", seen.count, l.records.count), "the archive")
	}
	return a.extend(missed), err
}

// save writes rev base, rev head, hash and the tally of the records.
func (l archiveLedger) save(tx *bolt.Tx, head Head) error {
	var e encoder
	e.rev(l.base)
	e.rev(head.Rev)
	e.Raw(head.Hash[:])
	e.tally(l.records)
	return tx.Bucket(bucketMeta).Put(archiveLedgerName, seal(archiveVersion, archiveLedgerName, e.Buf))
}

func decodeArchiveLedger(record []byte) (l archiveLedger, problem string) {
	_, body, problem := unseal(archiveVersion, archiveLedgerName, record)
	if problem != "" {
		return l, problem
	}
	d := decoder{codec.Decoder{Rest: body}}
	l = archiveLedger{base: d.rev(), head: d.rev(), hash: d.hash(), records: d.tally()}
	return l, d.End()
}

// encodeArchived writes rev since, and the record of the step as bytes.
func encodeArchived(c archivedChange) []byte {
	var e encoder
	e.rev(c.since)
	e.Bytes(encodeStep(c.step))
	return seal(archiveVersion, revName(c.commit.Rev), e.Buf)
}

func decodeArchived(name, record []byte) (c archivedChange, problem string) {
	_, body, problem := unseal(archiveVersion, name, record)
	if problem != "" {
		return c, problem
	}
	d := decoder{codec.Decoder{Rest: body}}
	c.since = d.rev()
	c.step, problem = decodeStep(name, d.Bytes())
	return c, cmp.Or(d.End(), problem)
}
