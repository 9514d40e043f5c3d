package agent

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"grapevine/agent/operation/endpoint"
	"grapevine/agent/snapshot"
	"grapevine/gateway/spec"
	"grapevine/kv"
)

// checkTable builds the table with a store in memory. The files may refer to clusters, secrets and policies in the node's own
// store, so after a fault it tries again with the keys of the running node.
func (a *Agent) checkTable() (err error) {
	hasStore, err := a.peekNodeID()
	if err != nil {
		return err
	}
	if a.store, err = kv.Open(kv.Options{}); err != nil {
		return err
	}
	if err := a.openSecrets(); err != nil {
		return err
	}
	faults := a.load(a.file)
	if !hasStore || !errors.As(faults, new(spec.Faults)) {
		return faults
	}
	if err := a.copyRunningKeys(); err != nil {
		a.logger.Warn("the store may have what the files refer to, but only a running node can tell", "err", err)
		return faults
	}
	return a.gateway.Load()
}

// peekNodeID sets a.id from the data directory, without locking it, and reports whether it has found an id. Otherwise it sets a
// temporary one.
func (a *Agent) peekNodeID() (found bool, err error) {
	a.id = newNodeID(time.Now())
	if a.settings.dataDir == "" {
		return false, nil
	}
	text, err := os.ReadFile(filepath.Join(a.settings.dataDir, "node.id"))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	a.id = strings.TrimSpace(string(text))
	return true, err
}

// copyRunningKeys copies the gateway's keys from the node at the socket. It takes a snapshot, because other reads hide secrets.
func (a *Agent) copyRunningKeys() error {
	body, err := a.askRunningNode(endpoint.SaveSnapshot.Path)
	if err != nil {
		return err
	}
	defer body.Close()
	_, err = snapshot.Scan(body, func(e kv.Entry) error {
		if !kv.Under("gateway", e.Key) {
			return nil
		}
		commit, _, err := a.store.View().Resolve(kv.Txn{Then: []kv.Op{kv.Put(e.Key, e.Value)}})
		if err != nil {
			return err
		}
		return a.store.Merge(commit)
	})
	return err
}
