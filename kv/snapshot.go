package kv

import "slices"

// Snapshot is the state that all stores of a cluster share, at one revision: the entries, the head, and the
// newest request ids. It is immutable. Two stores that merged the same commits create identical snapshots, byte
// for byte, regardless of their histories.
//
// The signature of the head does not cover the entries, because the signed hash covers the commits. So a
// snapshot is only as trustworthy as its sender. Accept snapshots only from voters.
type Snapshot struct {
	view     View
	requests requests
}

// Snapshot returns a snapshot of the newest state. It uses no additional memory until it is written.
func (s *Store) Snapshot() *Snapshot { return s.now.Load().snapshot() }

// snapshot leaves out the ephemeral keys.
func (s *state) snapshot() *Snapshot {
	return &Snapshot{view: View{head: s.view.head, keys: s.view.keys}, requests: s.requests}
}

// Head returns the head at which the snapshot was taken.
func (s *Snapshot) Head() Head { return s.view.head }

// WithIndex returns the same state with another raft index, which neither the hash nor the signature covers.
func (s *Snapshot) WithIndex(index uint64) *Snapshot {
	other := *s
	other.view.head.Index = index
	return &other
}

// View returns the state in the snapshot, to inspect it before it is restored. It does not know earlier changes,
// see View.ChangedSince.
func (s *Snapshot) View() View { return s.view }

// state returns the state of a store after restoring the snapshot. It shares no slice with the snapshot's store,
// which may still extend its own.
func (s *Snapshot) state() *state {
	return &state{
		view:     s.view,
		history:  history{base: s.view.head},
		requests: requests{byID: s.requests.byID, ordered: slices.Clip(s.requests.ordered)},
		changed:  make(chan struct{}),
	}
}
