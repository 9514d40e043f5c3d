package consensus

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/hashicorp/raft"
)

// Recovery holds the parameters of Recover.
type Recovery struct {
	// Server is the node's new server id.
	Server string
	// EpochID is the random id of the new epoch. An epoch is the history of revisions between two recoveries.
	EpochID [16]byte
	// CatchUp, if set, lets the store fetch changes that only other nodes have. It is called while raft is
	// stopped. If it fails, raft continues unchanged.
	CatchUp func() error
	// Renamed saves Server durably as the node's server id.
	Renamed func() error
}

// Recover starts a new cluster with this node as its only voter, after a majority of the voters was lost
// permanently. The new cluster continues in the next epoch with everything in the store and in this node's log,
// since the last leader may have acknowledged any of it. The old raft files are moved aside, see Archive.
//
// The other old voters are not part of the new cluster. Those that come back must call GiveWay.
//
// After an error of CatchUp or of the disk, raft continues unchanged. After a later error, raft is stopped, and
// Recover may be called again.
func (r *Raft) Recover(recovery Recovery) error {
	return r.replaceLog(recovery.Server, recovery.Renamed, func() error {
		if recovery.CatchUp != nil {
			if err := recovery.CatchUp(); err != nil {
				return err
			}
		}
		return r.applyLog()
	}, func() error {
		if err := r.o.Store.NewEpoch(recovery.EpochID, r.o.Sign); err != nil {
			return err
		}
		return r.storage.bootstrap(r.o.Store, []Server{{ID: recovery.Server, Address: r.o.Address, Voter: true}})
	})
}

// GiveWay ends this node's membership in raft. The node gets the new server id server and an empty log, and waits until a leader
// adds it. renamed must save the new id durably. Call GiveWay on a voter whose cluster has continued without it in another epoch.
func (r *Raft) GiveWay(server string, renamed func() error) error {
	err := r.replaceLog(server, renamed, nil, nil)
	if err != nil && !r.isClosed() {
		r.setProblem(fmt.Errorf("%w: %w", ErrRejoin, err))
	}
	return err
}

// replaceLog stops raft, moves its log aside, and starts it with an empty log under another server id. It calls three functions on
// the way:
//
//   - before, while the old log is still there. If it fails, raft continues with the old log. It may be nil.
//   - renamed, to save the new server id durably.
//   - after, to prepare the new log before raft starts. It may be nil.
func (r *Raft) replaceLog(server string, renamed, before, after func() error) error {
	if NodeOf(server) != r.o.Node || server == r.server() {
		return fmt.Errorf("raft: server id %q: want a new id of node %q", server, r.o.Node)
	}
	r.swap.lock()
	defer r.swap.unlock()
	if r.isClosed() {
		return ErrClosed
	}
	r.stop()
	r.mu.Lock()
	r.wasMember = false // from here on the store may accept changes from other nodes
	r.mu.Unlock()
	if before != nil {
		if err := before(); err != nil {
			return errors.Join(err, r.resume())
		}
	}
	err := r.moveFilesAside(server, renamed)
	if err == nil {
		err = r.openStorage()
	}
	if err == nil && after != nil {
		err = after()
	}
	if err == nil {
		err = r.begin()
	}
	r.setProblem(err)
	return err
}

// resume starts raft again with the existing log, if there is one.
func (r *Raft) resume() error {
	if r.storage == nil {
		return nil
	}
	return r.begin()
}

// moveFilesAside archives raft's files after the store has written everything that came from them. It then calls renamed, and adopts
// the new server id.
func (r *Raft) moveFilesAside(server string, renamed func() error) error {
	if err := errors.Join(r.flushStore(), r.closeStorage()); err != nil {
		return err
	}
	r.o.storage = nil // also drops a test's stores
	if r.o.Dir != "" {
		if err := r.archive(); err != nil {
			return err
		}
	}
	r.distrustsLog, r.logIsUnused = false, true
	if err := renamed(); err != nil { // save the id before the new log is created, or the next start couldn't use that log
		return err
	}
	r.mu.Lock()
	r.name = server
	r.mu.Unlock()
	return nil
}

// archive renames raft's folder, if it exists. It deletes the folder instead if raft has never run with it.
func (r *Raft) archive() error {
	if _, err := os.Lstat(r.o.Dir); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if r.logIsUnused { // otherwise each attempt on a failing disk would leave a folder
		return os.RemoveAll(r.o.Dir)
	}
	archived, err := Archive(r.o.Dir)
	if err == nil {
		r.log.Info("raft's log was moved aside", "folder", archived)
	}
	return err
}

// applyLog merges all log entries that follow the store's head, committed or not.
func (r *Raft) applyLog() error {
	if r.storage == nil { // the log could not be opened, which Problem reports
		return nil
	}
	first, err := r.storage.backend.FirstIndex()
	if err != nil || first == 0 {
		return err
	}
	last, err := r.storage.backend.LastIndex()
	if err != nil {
		return err
	}
	var failed error
	m := newMachine(r.o.Store, false, r.watch, func(err error) { failed = err })
	for index := first; index <= last && failed == nil; index++ {
		var entry raft.Log
		err := r.storage.backend.GetLog(index, &entry)
		if errors.Is(err, errChecksum) { // unless the store already has this change, the later entries won't apply either
			r.log.Warn("a damaged entry of raft's log is skipped", "index", index)
			continue
		}
		if err != nil {
			return fmt.Errorf("raft log: entry %d: %w", index, err)
		}
		if entry.Type == raft.LogCommand {
			m.Apply(&entry)
		}
	}
	return failed
}
