package consensus

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/hashicorp/raft"

	"grapevine/kv"
)

// This file opens raft's files when a node starts, and makes them agree with the store, which holds the applied keys. A crash or a
// lost file can leave them inconsistent. What can't be repaired results in ErrRejoin: the node must give up its raft state, and join
// the cluster again.

// storage holds raft's log, votes and snapshots.
type storage struct {
	backend   backend
	snapshots raft.SnapshotStore
}

// openStorage opens the stores in a folder, or creates them in memory if dir is empty.
func openStorage(dir string) (*storage, error) {
	if dir == "" {
		return &storage{backend: newMemoryLog(), snapshots: &memorySnapshots{}}, nil
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("raft: %w", err)
	}
	if err := checkSnapshots(dir); err != nil {
		return nil, err
	}
	log, err := openLogStore(dir)
	if errors.As(err, new(*kv.CorruptError)) {
		return nil, fmt.Errorf("%w: %w", ErrRejoin, err)
	}
	if err != nil {
		return nil, err
	}
	snapshots, err := openSnapshots(dir)
	if err != nil {
		return nil, errors.Join(err, log.close())
	}
	return &storage{backend: log, snapshots: snapshots}, nil
}

// newest returns the newest snapshot, or nil if there is none.
func (h *storage) newest() (*raft.SnapshotMeta, error) {
	metas, err := h.snapshots.List()
	if err != nil || len(metas) == 0 {
		return nil, err
	}
	return metas[0], nil
}

func (h *storage) hasState() (bool, error) {
	return raft.HasExistingState(h.backend, h.backend, h.snapshots)
}

// The store and the log both record the server id that they were used with. If the two ids differ, the log was
// lost, or it belongs to another server.
var stampName = []byte("grapevine.server") // the name under which the log stores its server id

// markName is the name of the local value in which the store records "SERVER INDEX": its server id, and its raft index when it was
// first used with that id.
const markName = "consensus/server"

// identify checks that the log and the store belong to the server id, and returns the store's raft index when it
// was first used with that id. If the log is lost, it returns ErrRejoin: the log contained the node's votes, and
// the node must not vote again in the same terms.
func (h *storage) identify(store *kv.Store, server string) (joined uint64, err error) {
	stamp, err := h.backend.Get(stampName)
	isNew := errors.Is(err, errNotFound)
	if err != nil && !isNew {
		return 0, err
	}
	marked, joined, err := readMark(store)
	switch {
	case err != nil:
		return 0, err
	case !isNew && string(stamp) != server && marked == server: // the stamp is damaged, or the log was replaced
		return 0, fmt.Errorf("%w: the log belongs to server %q, not to %q", ErrRejoin, stamp, server)
	case !isNew && string(stamp) != server:
		return 0, fmt.Errorf("raft: the log belongs to server %q, not to %q", stamp, server)
	case isNew && marked == server:
		return 0, fmt.Errorf("%w: the log of server %q is lost, and its votes with it", ErrRejoin, server)
	case isNew:
		if err := h.backend.Set(stampName, []byte(server)); err != nil {
			return 0, err
		}
	}
	if marked == server {
		return joined, nil
	}
	return mark(store, server)
}

// mark records in the store that it is used with a server id from its current raft index on, and returns that index.
func mark(store *kv.Store, server string) (joined uint64, err error) {
	joined = store.View().Head().Index
	return joined, store.SetLocal(markName, fmt.Appendf(nil, "%s %d", server, joined))
}

// readMark returns the server id and the index that mark has recorded, or zero values if there are none.
func readMark(store *kv.Store) (server string, joined uint64, err error) {
	mark, there := store.Local(markName)
	if !there {
		return "", 0, nil
	}
	server, index, _ := strings.Cut(string(mark), " ")
	if joined, err = strconv.ParseUint(index, 10, 64); err != nil {
		return "", 0, fmt.Errorf("raft: the local value %s is %q: want a server id and an index", markName, mark)
	}
	return server, joined, nil
}

// ServerIn returns the server id that the raft log in dir was written for, or "" if there is no log or it can't be read.
func ServerIn(dir string) string {
	if _, err := os.Stat(filepath.Join(dir, logFile)); dir == "" || err != nil {
		return ""
	}
	log, err := openLogStore(dir)
	if err != nil {
		return ""
	}
	defer log.close()
	stamp, _ := log.Get(stampName)
	return string(stamp)
}

// repair completes the installation of a leader's snapshot if a crash interrupted it: it deletes the log that
// the snapshot replaces. A log that continues from the snapshot is kept. If the log begins after the snapshot's
// end, entries are missing, and repair returns ErrRejoin, because the node no longer knows what it has
// confirmed.
func (h *storage) repair() error {
	newest, err := h.newest()
	if err != nil {
		return err
	}
	if log, onDisk := h.backend.(*logStore); onDisk {
		if err := log.dropDamaged(newest); err != nil {
			return err
		}
	}
	first, err := h.backend.FirstIndex()
	if err != nil || first == 0 {
		return err
	}
	last, err := h.backend.LastIndex()
	switch {
	case err != nil:
		return err
	case newest == nil:
		return fmt.Errorf("%w: its log begins at entry %d, and there is no snapshot", ErrRejoin, first)
	case first > newest.Index+1:
		return fmt.Errorf("%w: its log begins at entry %d, its newest snapshot ends at %d", ErrRejoin, first, newest.Index)
	case first == newest.Index+1:
		return nil
	}
	if newest.Index <= last {
		var entry raft.Log
		if err := h.backend.GetLog(newest.Index, &entry); err != nil || entry.Term == newest.Term {
			return err
		}
	}
	return h.backend.DeleteRange(first, last)
}

// end returns the index up to which the log and the newest snapshot reach.
func (h *storage) end() (uint64, error) {
	newest, err := h.newest()
	if err != nil {
		return 0, err
	}
	last, err := h.backend.LastIndex()
	if newest != nil {
		last = max(last, newest.Index)
	}
	return last, err
}

// align makes the store match raft's log. Raft applies only entries after its newest snapshot, so a store that is behind restores
// that snapshot first. joined is the result of identify. If the store is ahead of the log, the snapshot and joined, it was not
// written through this log, and align returns ErrRejoin.
func (h *storage) align(store *kv.Store, joined uint64) error {
	has, err := h.hasState()
	if err != nil || !has {
		return err
	}
	newest, err := h.newest()
	if err != nil {
		return err
	}
	end, err := h.backend.LastIndex()
	if err != nil {
		return err
	}
	have := store.View().Head()
	if newest != nil {
		end = max(end, newest.Index)
		if have.Index < newest.Index {
			if err := h.restoreInto(store, newest.ID); err != nil {
				return err
			}
		}
	}
	if have.Index > max(end, joined) {
		return fmt.Errorf("%w: its store is at raft index %d, its log ends at %d", ErrRejoin, have.Index, end)
	}
	return nil
}

// restoreInto restores the raft snapshot with this id into the store.
func (h *storage) restoreInto(store *kv.Store, id string) error {
	_, content, err := h.snapshots.Open(id)
	if errors.Is(err, errChecksum) {
		return fmt.Errorf("%w: %w", ErrRejoin, &kv.CorruptError{Path: "raft snapshot " + id, What: "its content", Problem: errChecksum.Error()})
	}
	if err != nil {
		return err
	}
	defer content.Close()
	s, err := store.ReadSnapshot(content)
	if err != nil {
		return fmt.Errorf("raft snapshot %s: %w", id, err)
	}
	return restore(store, s)
}

// bootTerm is the term of a cluster's first snapshot.
const bootTerm = 1

// bootIndex returns the index of a cluster's first snapshot. It is derived from the epoch's id, so that the logs
// of two clusters have no common index: a server that starts with an empty log must not mistake an entry of
// another cluster's log for its own. It is at least 2, so that no log contains entry 1, and a follower without
// entries gets a snapshot, see watchedStore.GetLog.
func bootIndex(epochID [16]byte) uint64 {
	return 2 + uint64(binary.BigEndian.Uint32(epochID[:]))
}

// bootstrap writes the first state of a cluster with these servers. It is a snapshot, so that every other node
// starts from it. From the log alone, a new node would learn neither the store's earlier content nor its epoch.
func (h *storage) bootstrap(store *kv.Store, servers []Server) error {
	has, err := h.hasState()
	if err != nil {
		return err
	}
	head := store.View().Head()
	if has || head.Index > 0 {
		return fmt.Errorf("%w: raft has state: %t, the store is at raft index %d", ErrHasState, has, head.Index)
	}
	index := bootIndex(head.EpochID)
	sink, err := h.snapshots.Create(raft.SnapshotVersionMax, index, bootTerm, toConfiguration(servers), index, nil)
	if err != nil {
		return err
	}
	if err := persist(store.Snapshot(), sink); err != nil {
		return err
	}
	return h.backend.SetUint64([]byte(termName), bootTerm)
}

// Archive renames the folder of a node that has to rejoin to DIR.old-N, and returns the new path. Nothing reads
// the renamed folder.
func Archive(dir string) (string, error) {
	for n := 1; ; n++ {
		archived := fmt.Sprintf("%s.old-%d", strings.TrimRight(dir, "/"), n)
		if _, err := os.Lstat(archived); errors.Is(err, fs.ErrNotExist) {
			return archived, os.Rename(dir, archived)
		} else if err != nil {
			return "", err
		}
	}
}
