package consensus

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// A leader brings a server that has no data, or too little, up to date with its newest snapshot and the log entries after it. This
// file makes sure that a recent snapshot exists, and records why one could not be made or read.

const (
	// snapshotFresh is the maximum age of the snapshot that a new server starts from. Later changes are sent as
	// log entries.
	snapshotFresh = time.Minute
	// maxAppendBytes limits the entries in one message, so that a broken
	// connection loses little. A single larger entry is still sent.
	maxAppendBytes = 8 << 20
)

// snapshotState records the outcome of this node's latest snapshots.
type snapshotState struct {
	mu      sync.Mutex // guards all below
	made    time.Time  // when this process last completed a snapshot; zero if it has not
	problem error      // why a snapshot could not be made or read; nil after the next success
	noSpace error      // why the log can't be shortened: there is no disk space for a snapshot; nil if there is enough
}

func (r *snapshotState) setNoSpace(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.noSpace = err
}

// note records that a snapshot was completed (nil), or why one could not be made or read.
func (r *snapshotState) note(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.problem = err; err == nil {
		r.made = time.Now()
	}
}

func (r *snapshotState) state() (made time.Time, problem error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.made, r.problem
}

// notedSnapshots wraps raft's snapshot store and records its errors. Raft itself only logs them and tries again.
type notedSnapshots struct {
	raft.SnapshotStore
	snapshotState *snapshotState
}

func (s notedSnapshots) Create(version raft.SnapshotVersion, index, term uint64, configuration raft.Configuration, configurationIndex uint64, t raft.Transport) (raft.SnapshotSink, error) {
	sink, err := s.SnapshotStore.Create(version, index, term, configuration, configurationIndex, t)
	if err != nil {
		s.snapshotState.note(err)
		return nil, err
	}
	return notedSink{sink, s.snapshotState}, nil
}

func (s notedSnapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	meta, content, err := s.SnapshotStore.Open(id)
	if err != nil {
		s.snapshotState.note(err)
	}
	return meta, content, err
}

// notedSink wraps a snapshot that is being written, and records its errors and its completion in snapshotState.
type notedSink struct {
	raft.SnapshotSink
	snapshotState *snapshotState
}

func (s notedSink) Write(b []byte) (int, error) {
	n, err := s.SnapshotSink.Write(b)
	if err != nil {
		s.snapshotState.note(err)
	}
	return n, err
}

func (s notedSink) Close() error {
	err := s.SnapshotSink.Close()
	s.snapshotState.note(err)
	return err
}

// SnapshotProblem returns the error that kept this node from making or reading its last snapshot, or nil. After
// an error, this node can't bring a server up to date if that needs a snapshot.
func (r *Raft) SnapshotProblem() error {
	_, problem := r.snapshotState.state()
	return problem
}

// NoRoom returns an error while raft's log is too long and there is no disk space for the snapshot that would shorten it.
func (r *Raft) NoRoom() error {
	r.snapshotState.mu.Lock()
	defer r.snapshotState.mu.Unlock()
	return r.snapshotState.noSpace
}

// LogEnd returns the index of the last entry in this node's log, or 0 if raft is not running.
func (r *Raft) LogEnd() uint64 {
	if i := r.instance(); i != nil {
		return i.raft.LastIndex()
	}
	return 0
}

// HasEntries reports whether a server is reachable and has the log entries up to end. Only the leader knows
// this.
func (r *Raft) HasEntries(server string, end uint64) bool {
	known := r.transport.peers.get(raft.ServerID(server))
	return time.Since(known.heard) <= reachableFor && known.last >= end
}

// freshen takes a snapshot, unless this process completed one within snapshotFresh and has
// had no error with snapshots since. Only the leader calls it.
func (i *instance) freshen(ctx context.Context, r *snapshotState) error {
	if made, problem := r.state(); problem == nil && !made.IsZero() && time.Since(made) < snapshotFresh {
		return nil
	}
	err := i.awaitBy(ctx, func() raft.Future { return i.raft.Snapshot() })
	if err != nil && !errors.Is(err, raft.ErrNothingNewToSnapshot) {
		return fmt.Errorf("no snapshot could be made for new servers: %w", err)
	}
	return nil
}

// fitting returns the first entries that fit into maxAppendBytes, but at least one.
func fitting(entries []*raft.Log) []*raft.Log {
	size := 0
	for n, entry := range entries {
		if size += len(entry.Data); size > maxAppendBytes && n > 0 {
			return entries[:n]
		}
	}
	return entries
}
