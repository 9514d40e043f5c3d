package consensus

import (
	"errors"
	"runtime"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"grapevine/internal/base/diskwatch"
)

// backend stores raft's log and votes, in a file or in memory.
type backend interface {
	raft.LogStore
	raft.StableStore
	// checkPlace returns a *kv.LostError if the file is no longer at the path where it was opened.
	checkPlace() error
	close() error
}

// termName is raft's name for its current term. Raft panics if it can't write this value.
const termName = "CurrentTerm"

// watchedStore is the log and stable store that raft uses. It wraps the backend to report errors and slow writes, and to keep raft
// from ending the process: raft panics on some errors of its stores.
type watchedStore struct {
	backend
	snapshots raft.SnapshotStore
	watch     *diskwatch.Watchdog // notices writes that hang
	failed    func(error)         // asks for a restart of raft
	// ending is closed when the instance of raft must end. running is set once the instance has started.
	ending  chan struct{}
	running atomic.Bool
}

// IsMonotonic makes raft drop the whole log when it installs a leader's snapshot. Otherwise it would keep an
// entry of an earlier term at the snapshot's index, and reject all entries after it (hashicorp/raft #697).
func (s *watchedStore) IsMonotonic() bool { return true }

// GetLog also returns an entry for the last index of the newest snapshot, even if the log begins after it. A
// leader compares this entry's term to find the point where two logs diverge. If an entry is unreadable, GetLog
// ends the calling goroutine, because raft would end the process.
func (s *watchedStore) GetLog(index uint64, entry *raft.Log) error {
	err := s.backend.GetLog(index, entry)
	if err == nil {
		return nil
	}
	if !errors.Is(err, raft.ErrLogNotFound) {
		return s.giveUp(err)
	}
	metas, listErr := s.snapshots.List()
	if listErr != nil || len(metas) == 0 || metas[0].Index != index {
		return err
	}
	*entry = raft.Log{Index: index, Term: metas[0].Term, Type: raft.LogNoop}
	return nil
}

func (s *watchedStore) StoreLog(entry *raft.Log) error { return s.StoreLogs([]*raft.Log{entry}) }

func (s *watchedStore) StoreLogs(entries []*raft.Log) error {
	return s.write(func() error { return s.backend.StoreLogs(entries) })
}

func (s *watchedStore) DeleteRange(low, high uint64) error {
	return s.write(func() error { return s.backend.DeleteRange(low, high) })
}

func (s *watchedStore) Set(name, value []byte) error {
	return s.write(func() error { return s.backend.Set(name, value) })
}

func (s *watchedStore) SetUint64(name []byte, value uint64) error {
	err := s.write(func() error { return s.backend.SetUint64(name, value) })
	if err != nil && string(name) == termName {
		return s.giveUp(err)
	}
	return err
}

// write calls do under the watchdog, and reports its error.
func (s *watchedStore) write(do func() error) error {
	defer s.watch.Enter()()
	err := do()
	if err != nil {
		s.tell(err)
	}
	return err
}

// tell passes err to s.failed, unless raft is still starting. In that case, the error makes the start fail.
func (s *watchedStore) tell(err error) {
	if s.running.Load() {
		s.failed(err)
	}
}

// giveUp handles an error on which raft would panic. It reports the error, blocks the calling goroutine of raft until the instance
// ends, and then ends the goroutine. While raft is still starting, it returns the error instead.
func (s *watchedStore) giveUp(err error) error {
	if !s.running.Load() {
		return err
	}
	s.tell(err)
	<-s.ending
	runtime.Goexit()
	return nil
}
