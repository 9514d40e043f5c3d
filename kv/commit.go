package kv

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"time"
)

// Errors of Merge and Apply for a commit that can't be applied. See the table in
// docs/design/replication.md#merging-commits.
var (
	// ErrOldEpoch is returned for a commit of an epoch that has been replaced. Its sender needs the newer epoch.
	ErrOldEpoch = errors.New("epoch has been replaced")
	// ErrNewEpoch is returned for a commit of a later epoch. Only a snapshot leads to that epoch.
	ErrNewEpoch = errors.New("epoch is newer than this store's")
	// ErrGap is returned for a commit that is not the next one. The missing commits have to be fetched first.
	ErrGap = errors.New("revision is not the next one")
	// ErrDiverged is returned for a commit of another history: its revision fits, but its hash or its
	// predecessor does not. Such histories can't be merged automatically.
	ErrDiverged = errors.New("histories have diverged")
	// ErrDamaged is returned for a commit whose hash does not match its content. That does not imply another
	// history: the commit was damaged or invented.
	ErrDamaged = errors.New("content does not match its hash")
)

// Commit is a transaction after its compares were evaluated. It contains the changes, but not their conditions.
// Applying it to the same head always creates the same view.
type Commit struct {
	ID string
	// Index is the raft index, or 0 on a standalone node. The hash omits it, so that a rebuilt raft log has the
	// same history.
	Index uint64
	Rev   Rev
	// Signature is the signature of the head after the commit, or all zero if unsigned. It is not part of the
	// hash, because the hash is part of what is signed.
	Signature [64]byte
	// Prev is the hash of the previous head, and Hash is the hash of the new head.
	Prev, Hash Hash

	By, Message string // the author, and the author's description of the change
	At          time.Time
	// Else means that a compare failed and the operations in Txn.Else were executed.
	Else    bool
	Effects []Effect // sorted by key, without duplicates
}

// Effect is the outcome for one key. A delete carries only Entry.Key.
type Effect struct {
	Entry   Entry
	Deleted bool
}

// entry returns the entry that a put creates. Fields that all effects share come from the commit.
func (c Commit) entry(effect Effect) Entry {
	entry := effect.Entry
	entry.ModRev, entry.By, entry.Message, entry.At = c.Rev, c.By, c.Message, c.At
	return entry
}

// check rejects commits that Resolve never makes. A duplicate key would be counted twice in the superblock, and the
// next Open would reject the file. Values that are too large would make snapshots unreadable.
func (c Commit) check() error {
	if err := checkTexts(c.ID, c.By, c.Message); err != nil {
		return err
	}
	for i, effect := range c.Effects {
		key := effect.Entry.Key
		if _, err := ParseKey(string(key)); err != nil {
			return err
		}
		if err := checkOperators(key); err != nil {
			return err
		}
		if i > 0 && c.Effects[i-1].Entry.Key >= key {
			return &KeyError{Key: string(key), Problem: fmt.Sprintf("comes after %q: effects must be sorted by key, without duplicates", c.Effects[i-1].Entry.Key)}
		}
		if effect.Deleted {
			continue
		}
		if err := checkValue(key, effect.Entry.Value); err != nil {
			return err
		}
		if effect.Entry.Version == 0 || effect.Entry.CreateRev.Compare(c.Rev) > 0 {
			return &KeyError{Key: string(key), Problem: fmt.Sprintf("has version %d and was created in %s", effect.Entry.Version, effect.Entry.CreateRev)}
		}
	}
	return nil
}

// keys returns the keys that the commit puts or deletes, sorted.
func (c Commit) keys() []Key {
	keys := make([]Key, len(c.Effects))
	for i, effect := range c.Effects {
		keys[i] = effect.Entry.Key
	}
	return keys
}

// Head returns the head after the commit, in the epoch with the given id.
func (c Commit) Head(epochID [16]byte) Head {
	return Head{Rev: c.Rev, EpochID: epochID, Index: c.Index, Hash: c.Hash, Signature: c.Signature}
}

// hash returns the hash of the commit's changes and the previous head's hash.
func (c Commit) hash() Hash {
	h := sha256.New()
	h.Write(c.Prev[:])
	h.Write(encodeChange(c))
	return Hash(h.Sum(nil))
}

// canonicalTime removes the monotonic clock reading and the time zone, which are not encoded.
func canonicalTime(t time.Time) time.Time { return t.Round(0).UTC() }
