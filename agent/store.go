package agent

import (
	"errors"
	"fmt"

	"grapevine/agent/restore"
	"grapevine/kv"
)

func (a *Agent) openStore() (err error) {
	path := a.settings.dataDir
	if path == "" {
		a.id = newNodeID(a.started)
		a.store, err = kv.Open(kv.Options{Archived: restore.Archived})
		return err
	}
	if a.dir, err = openDataDir(path); err != nil {
		return err
	}
	// Open the store before the id is created, so that an unreadable store leaves the directory unchanged.
	if a.store, err = a.openStoreFile(); err != nil {
		return fmt.Errorf("data directory %q: %w", path, err)
	}
	a.id, err = a.dir.nodeID(a.started)
	return err
}

// openStoreFile opens the store in the data directory. A member of a cluster moves a damaged store aside,
// because the data can be restored from raft's log or from other nodes.
func (a *Agent) openStoreFile() (*kv.Store, error) {
	options := kv.Options{Path: a.dir.file("kv.db"), Archived: restore.Archived}
	store, err := kv.Open(options)
	damage, damaged := errors.AsType[*kv.CorruptError](err)
	if !damaged || !a.isMember() {
		return store, err
	}
	aside, err := a.dir.putAside("kv.db")
	if err != nil {
		return nil, err
	}
	a.logger.Error("the store is damaged and was moved aside; its data is restored from the Raft log or from other nodes",
		"what", damage.What+" "+damage.Problem, "aside", aside)
	return kv.Open(options)
}
