package kv

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"

	bolt "go.etcd.io/bbolt"
)

var (
	bucketArchive         = []byte("archive") // revName -> archivedChange; created with the first one
	archiveSuperblockName = []byte("archive") // in bucketMeta
)

// archiveSuperblock is the record that summarizes the archive in the file, so that loadArchive can detect missing or outdated records.
// It is separate from the store's superblock, because earlier releases write the file without updating the archive.
type archiveSuperblock struct {
	base, head Rev  // the records are all changes after base, up to head
	hash       Hash // the history's hash at the revision head
	records    tally
}

// saveArchive brings the file's archive up to next. from is the file's head before the transaction.
func saveArchive(tx *bolt.Tx, from Head, next *state) error {
	a := next.archive
	if a.selects == nil {
		return nil
	}
	sb, problem := decodeArchiveSuperblock(tx.Bucket(bucketMeta).Get(archiveSuperblockName))
	if problem != "" || sb.hash != from.Hash || a.base == next.view.Rev() {
		sb = archiveSuperblock{base: a.base, head: a.base}
		err := deleteArchive(tx)
		if err != nil {
			return err
		}
	}
	if sb.base.Compare(a.base) < 0 { // otherwise the file has less than the memory, after a full disk
		sb.base = a.base
		err := sb.trim(tx.Bucket(bucketArchive))
		if err != nil {
			return err
		}
	}
	for _, c := range a.after(sb.head) {
		bucket, err := tx.CreateBucketIfNotExists(bucketArchive)
		if err != nil {
			return err
		}
		bucket.FillPercent = 1 // names come in ascending order
		record := encodeArchived(c)
		sb.records.add(record)
		err = bucket.Put(revName(c.commit.Rev), record)
		if err != nil {
			return err
		}
	}
	return sb.save(tx, next.view.head)
}

// trim deletes the archive's records up to and including the revision sb.base. bucket may be nil if there are no records.
func (sb *archiveSuperblock) trim(bucket *bolt.Bucket) error {
	for sb.records.count > 0 {
		name, record := bucket.Cursor().First()
		if bytes.Compare(name, revName(sb.base)) > 0 {
			break
		}
		sb.records.remove(record)
		err := bucket.Delete(name)
		if err != nil {
			return err
		}
	}
	return nil
}

// dropPast deletes the history and the archive in the file, to free space. Both begin again at the superblock's head.
func dropPast(tx *bolt.Tx, sb *superblock) error {
	sb.base = sb.head
	_, err := emptied(tx, bucketHistory)
	return errors.Join(err, deleteArchive(tx), archiveSuperblock{base: sb.head.Rev}.save(tx, sb.head))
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

// loadArchive reads the archive from the file. It adds the commits from the history h that an earlier release has written without
// archiving them. If h no longer has all of those, the archive would have a gap, so it is rebuilt from h alone.
func loadArchive(tx *bolt.Tx, a archive, h history, mapped *Mapped) (archive, error) {
	record := tx.Bucket(bucketMeta).Get(archiveSuperblockName)
	if record == nil || a.selects == nil {
		return a.restart(h.base.Rev).extend(h.steps), nil
	}
	sb, problem := decodeArchiveSuperblock(record)
	if problem != "" {
		return a, unreadable(record, archiveVersion, problem, "the superblock of the archive")
	}
	missed, err := h.after(sb.head)
	if err != nil || h.before(missed) != sb.hash {
		return a.restart(h.base.Rev).extend(h.steps), nil
	}
	a = a.restart(sb.base)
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
	if err == nil && seen != sb.records {
		err = corrupt(fmt.Sprintf("is incomplete or outdated: found %d changes, want %d", seen.count, sb.records.count), "the archive")
	}
	return a.extend(missed), err
}

// save writes the archive's superblock. The record has, in order, sb.base, the revision and the hash of head, and sb.records.
func (sb archiveSuperblock) save(tx *bolt.Tx, head Head) error {
	var e encoder
	e.rev(sb.base)
	e.rev(head.Rev)
	e.Raw(head.Hash[:])
	e.tally(sb.records)
	return tx.Bucket(bucketMeta).Put(archiveSuperblockName, seal(archiveVersion, archiveSuperblockName, e.Buf))
}

func decodeArchiveSuperblock(record []byte) (sb archiveSuperblock, problem string) {
	_, body, problem := unseal(archiveVersion, archiveSuperblockName, record)
	if problem != "" {
		return sb, problem
	}
	d := newDecoder(body)
	sb = archiveSuperblock{base: d.rev(), head: d.rev(), hash: d.hash(), records: d.tally()}
	return sb, d.End()
}

// encodeArchived returns the record of an archived change: the revision c.since, followed by the encoded step.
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
	d := newDecoder(body)
	c.since = d.rev()
	c.step, problem = decodeStep(name, d.Bytes())
	return c, cmp.Or(d.End(), problem)
}
