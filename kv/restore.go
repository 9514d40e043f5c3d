package kv

import (
	"errors"
	"fmt"
	"math"

	bolt "go.etcd.io/bbolt"
)

// Restore replaces everything that is shared between nodes by a snapshot: entries, head and request ids. When it
// returns, the new state is synced to disk, completely or not at all, and only then readers see it. Local values
// are kept. The history begins at the snapshot's head: Changed is closed, and watchers of another history get a
// *CompactedError. The caller decides whether the snapshot is newer and belongs to the right epoch.
//
// If the replaced state has another epoch or epoch id, it is first written beside the store's file, as
// lkg-EPOCH-REV.snap, which ReadKept can read. Only the newest few of these files are kept.
//
// Errors: ErrDiskFull and ErrReadOnly as for Merge, ErrClosed, or the error from writing the replaced state.
// After any error nothing has changed.
func (s *Store) Restore(snapshot *Snapshot) error { return s.restore(snapshot, nil) }

// ErrMoved is returned by RestoreOver if the store is no longer at the given head.
var ErrMoved = errors.New("the store has changed in the meantime")

// RestoreOver replaces the shared state with a snapshot, but only if the store is still at the head given as over. So a caller that is
// not the only writer can first compare that head with the snapshot's. Unlike Restore, it also succeeds on a full, failing or hanging
// disk, as MergeAhead does, and it keeps the Archive if the snapshot continues the store's history. Errors: ErrMoved and ErrClosed.
func (s *Store) RestoreOver(over Head, snapshot *Snapshot) error { return s.restore(snapshot, &over) }

// restore implements RestoreOver, or Restore if over is nil.
func (s *Store) restore(snapshot *Snapshot, over *Head) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	if s.isClosed() {
		return ErrClosed
	}
	now := s.now.Load()
	if have := now.view.head; over != nil && have != *over {
		return fmt.Errorf("%w: from revision %s to %s", ErrMoved, over.Rev, have.Rev)
	}
	next := snapshot.state()
	next.archive = now.archive.restart(next.view.Rev())
	save := s.save
	if over != nil {
		next.archive = now.archive.skip(now.view, next.view)
		save = s.saveOrDefer
	}
	if s.disk != nil {
		if err := save(fileChange{old: now, next: next, replaces: true}); err != nil {
			return err
		}
	}
	s.publish(next)
	return nil
}

// NewEpoch starts the next epoch with the current state, for a cluster that has lost its voters or returns to an
// older state. Entries and request ids are kept. The revision continues, in the next epoch. The raft index is 0,
// because a new raft log begins. The history is empty, so watchers get a *CompactedError. The new hash covers
// the hash of the previous epoch.
//
// epochID must be random, so that two recoveries from the same state differ. sign returns the signature of
// Head.SigningBytes; if it is nil, the head is unsigned. It returns the same errors as Restore.
func (s *Store) NewEpoch(epochID [16]byte, sign func(signingBytes []byte) [64]byte) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	if s.isClosed() {
		return ErrClosed
	}
	now := s.now.Load()
	before := now.view.head
	if before.Rev.Epoch == math.MaxUint32 || epochID == before.EpochID || epochID == ([16]byte{}) {
		return fmt.Errorf("no epoch with id %x can follow epoch %d with id %x", epochID, before.Rev.Epoch, before.EpochID)
	}
	head := before.successor(epochID)
	if sign != nil {
		head.Signature = sign(head.SigningBytes())
	}
	next := &state{
		// No key changes, so ChangedSince returns none.
		view:    View{head: head, keys: now.view.keys, trail: now.view.trail.extend(before.Hash, nil)},
		history: history{base: head}, archive: now.archive.restart(head.Rev), requests: now.requests, changed: make(chan struct{}),
	}
	if s.disk != nil {
		if err := s.saveNow(next, func() error { return s.disk.saveEpoch(now, next) }); err != nil {
			return err
		}
	}
	s.publish(next)
	return nil
}

// replace writes the state next to the file, in place of old. If old belongs to another epoch, it is first saved as a snapshot file.
func (d *disk) replace(old, next *state, local *locals) error {
	if d.failed != nil {
		return d.failed
	}
	if err := d.keepIfReplaced(old, next); err != nil {
		return err
	}
	if d.differsMuch(old, next) {
		return d.rewrite(next, local)
	}
	return d.update(func(tx *bolt.Tx, sb *superblock) error {
		for before, after := range old.view.keys.differences(next.view.keys) {
			if err := saveDifference(tx, sb, before, after); err != nil {
				return err
			}
		}
		return errors.Join(replaceRequests(tx, sb, next.requests), beginHistory(tx, sb, next))
	})
}

// keepIfReplaced saves old as a snapshot file beside the store's file, if next has another epoch or epoch id.
func (d *disk) keepIfReplaced(old, next *state) error {
	if was, is := old.view.head, next.view.head; was.Rev.Epoch == is.Rev.Epoch && was.EpochID == is.EpochID {
		return nil
	}
	return d.keep(old)
}

// saveDifference writes the change of one entry. before is nil for a new key, and after is nil for a deleted key.
func saveDifference(tx *bolt.Tx, sb *superblock, before, after *Entry) error {
	if after == nil {
		return saveEffect(tx, sb, Effect{Entry: Entry{Key: before.Key}, Deleted: true}, before)
	}
	return saveEffect(tx, sb, Effect{Entry: *after}, before)
}

func replaceRequests(tx *bolt.Tx, sb *superblock, next requests) error {
	sb.requests = tally{}
	bucket, err := emptied(tx, bucketRequests)
	if err != nil {
		return err
	}
	for _, r := range next.ordered {
		if err := saveRequest(bucket, sb, r); err != nil {
			return err
		}
	}
	return nil
}

// saveEpoch starts the history at the head of next, which otherwise equals old.
func (d *disk) saveEpoch(old, next *state) error {
	return d.update(func(tx *bolt.Tx, sb *superblock) error {
		before := sb.base.Rev
		return errors.Join(beginHistory(tx, sb, next), saveRequests(tx, sb, before, old.requests, next.requests))
	})
}

// beginHistory empties the file's history, moves the file's head to the head of next, and updates the archive.
func beginHistory(tx *bolt.Tx, sb *superblock, next *state) error {
	from := sb.head
	sb.head, sb.base = next.view.head, next.history.base
	_, err := emptied(tx, bucketHistory)
	return errors.Join(err, saveArchive(tx, from, next))
}

// emptied replaces a bucket with an empty bucket, and returns the new one.
func emptied(tx *bolt.Tx, name []byte) (*bolt.Bucket, error) {
	if err := tx.DeleteBucket(name); err != nil {
		return nil, err
	}
	return tx.CreateBucket(name)
}
