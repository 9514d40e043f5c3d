package gossip

import (
	"fmt"
	"io"
	"sync/atomic"

	"grapevine/kv"
)

// historyStep is the number of commits read from the store at a time.
const historyStep = 64

// operators spreads the operators' keys of a store.
type operators struct {
	store  *kv.Store
	verify func(kv.Head) error
	// keepsIndex means that changes from other nodes leave the store's raft index as it is.
	keepsIndex bool
	// last is the most recently encoded change, since the newest one is sent to all neighbours at once.
	last atomic.Pointer[encoded]
}

type encoded struct {
	hash   kv.Hash
	change []byte
}

// encode returns the bytes of a commit. They must not be modified.
func (o *operators) encode(commit kv.Commit) []byte {
	if last := o.last.Load(); last != nil && last.hash == commit.Hash {
		return last.change
	}
	change := kv.AppendCommit(nil, commit)
	o.last.Store(&encoded{commit.Hash, change})
	return change
}

// Operators returns the stream of a store's commits. verify returns an error unless the head was signed by a
// voter. It is called for every commit and snapshot from another node.
func Operators(store *kv.Store, verify func(kv.Head) error) Stream {
	return &operators{store: store, verify: verify}
}

// OperatorsBesideRaft is like Operators, for a store that raft writes too. Raft compares the store's index with its own
// log. Indexes from other nodes are not signed and say nothing about that log, so this stream ignores them.
func OperatorsBesideRaft(store *kv.Store, verify func(kv.Head) error) Stream {
	return &operators{store: store, verify: verify, keepsIndex: true}
}

func (o *operators) ID() StreamID             { return OperatorStream }
func (o *operators) Head() kv.Head            { return o.store.View().Head() }
func (o *operators) Changed() <-chan struct{} { return o.store.Changed() }

func (o *operators) Verify(head kv.Head) error {
	if err := o.verify(head); err != nil {
		return fmt.Errorf("revision %s: %w: %w", head.Rev, ErrForged, err)
	}
	return nil
}

func (o *operators) Delta(since kv.Head, max int) ([][]byte, kv.Head, error) {
	ours := o.Head()
	if since.Rev.Epoch != ours.Rev.Epoch || since.EpochID != ours.EpochID {
		return nil, since, fmt.Errorf("revision %s: %w: this node has epoch %d with id %x, the other one id %x", since.Rev, kv.ErrDiverged, ours.Rev.Epoch, ours.EpochID[:4], since.EpochID[:4])
	}
	if since.Rev == ours.Rev {
		return nil, since, sameHash(since, ours.Hash)
	}
	var changes [][]byte
	upTo, size := since, 0
	for {
		commits, err := o.store.History("", upTo.Rev, historyStep)
		if err != nil || len(commits) == 0 {
			return changes, upTo, err
		}
		if err := sameHash(upTo, commits[0].Prev); err != nil {
			return nil, since, err
		}
		for _, commit := range commits {
			change := o.encode(commit)
			if size += len(change); size > max && len(changes) > 0 {
				return changes, upTo, nil
			}
			changes, upTo = append(changes, change), commit.Head(since.EpochID)
			if size >= max { // encoding the next commit would only replace this one in o.last
				return changes, upTo, nil
			}
		}
	}
}

// sameHash returns an error if a head's hash differs from the one in this node's history.
func sameHash(head kv.Head, ours kv.Hash) error {
	if head.Hash != ours {
		return fmt.Errorf("revision %s: %w: its hash is %x, on this node %x", head.Rev, kv.ErrDiverged, head.Hash[:8], ours[:8])
	}
	return nil
}

func (o *operators) Apply(changes [][]byte) error {
	ours := o.Head()
	commits := make([]kv.Commit, len(changes))
	for i, change := range changes {
		commit, err := kv.DecodeCommit(change)
		if err != nil {
			return err
		}
		if commit.Rev.Compare(ours.Rev) > 0 {
			if err := o.Verify(commit.Head(ours.EpochID)); err != nil {
				return err
			}
		}
		if o.keepsIndex {
			commit.Index = ours.Index
		}
		commits[i] = commit
	}
	return o.store.MergeAhead(commits...)
}

func (o *operators) Snapshot() (kv.Head, func(io.Writer) error) {
	snapshot := o.store.Snapshot()
	return snapshot.Head(), func(w io.Writer) error {
		_, err := snapshot.WriteTo(w)
		return err
	}
}

func (o *operators) Restore(r io.Reader, welcome func(kv.Head) error) error {
	return o.store.Receive(r, func(snapshot *kv.Snapshot) error {
		if err := o.Verify(snapshot.Head()); err != nil {
			return err
		}
		// Raft may start to write to this store at any time. The snapshot must not undo its writes.
		ours := o.Head()
		if err := welcome(snapshot.Head()); err != nil {
			return err
		}
		// Another epoch has another log, for which the store has no index yet.
		if o.keepsIndex && (ours.EpochID == snapshot.Head().EpochID || isBlank(ours)) {
			snapshot = snapshot.WithIndex(ours.Index)
		}
		return o.store.RestoreOver(ours, snapshot)
	})
}
