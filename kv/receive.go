package kv

import (
	"errors"
	"io"
	"sync/atomic"
)

// ErrRestoring is returned by Receive while another snapshot is being restored.
var ErrRestoring = errors.New("another snapshot is being restored")

// restores coordinates snapshots, to save memory: a joining node may get the same snapshot from several sources.
// Only one snapshot at a time replaces the state, and it cancels those that are still being received.
type restores struct {
	turn  chan struct{} // holds one value while a state is being replaced
	local atomic.Int32  // number of running calls of RestoreLocal
}

// RestoreLocal calls restore to load a snapshot from this node's disk. It cancels any Receive
// that is still reading, since a snapshot from the network may take long.
func (s *Store) RestoreLocal(restore func() error) error {
	s.restores.local.Add(1)
	defer s.restores.local.Add(-1)
	s.restores.turn <- struct{}{}
	defer func() { <-s.restores.turn }()
	return restore()
}

// Receive reads a snapshot that another node sends, and calls restore with it. Errors:
// ErrRestoring if another snapshot is being restored before this one has arrived;
// the errors of ReadSnapshot and of restore.
func (s *Store) Receive(from io.Reader, restore func(*Snapshot) error) error {
	snapshot, err := s.ReadSnapshot(receiver{from, &s.restores})
	if err != nil {
		return err
	}
	select {
	case s.restores.turn <- struct{}{}:
	default:
		return ErrRestoring
	}
	defer func() { <-s.restores.turn }()
	return restore(snapshot)
}

// receiver is a reader that returns ErrRestoring while another snapshot is being restored.
type receiver struct {
	from     io.Reader
	restores *restores
}

func (r receiver) Read(b []byte) (int, error) {
	if r.restores.local.Load() > 0 || len(r.restores.turn) > 0 {
		return 0, ErrRestoring
	}
	return r.from.Read(b)
}
