package review

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"sync"
	"time"

	"grapevine/kv"
)

// keepDeparted is how long the files of a stopped node still count. It covers the reboot of a host. With a longer time, a
// node that is gone for good would block the writes of tokens for too long.
const keepDeparted = 15 * time.Minute

var errStopped = errors.New("the node is not running, and its files count for 15 minutes after it has stopped, unless an operator runs agent force-leave for it")

// Departures remembers which configuration files each node had, for keepDeparted after the node has stopped. A write must still
// be compared with these files, but the node's key below FilesPrefix is ephemeral, and ends with the node. The zero value is
// ready for use, and it is safe for concurrent use.
type Departures struct {
	mu    sync.Mutex
	nodes map[kv.OwnerID]lastFiles
}

// lastFiles is what Departures knows about one node.
type lastFiles struct {
	files
	name  string
	ended time.Time // when the node's key was first found missing; zero while it exists
}

// Run follows the keys below FilesPrefix until ctx is done.
func (d *Departures) Run(ctx context.Context, store *kv.Store) {
	for {
		_, watcher := store.Follow(FilesPrefix)
		var err error
		for ; err == nil; _, err = watcher.Next(ctx) {
			d.record(store.View())
		}
		if _, compacted := errors.AsType[*kv.CompactedError](err); !compacted {
			return
		}
	}
}

// record updates d from the keys in a view. It returns the nodes whose key has ended within keepDeparted.
func (d *Departures) record(view kv.View) (departed map[kv.OwnerID]lastFiles) {
	current := filesOfNodes(view)
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.nodes == nil {
		d.nodes = map[kv.OwnerID]lastFiles{}
	}
	for id, f := range current {
		name := d.nodes[id].name
		if name == "" {
			name = nameOf(view, id)
		}
		d.nodes[id] = lastFiles{files: f, name: name}
	}
	maps.DeleteFunc(d.nodes, func(_ kv.OwnerID, f lastFiles) bool { return !f.ended.IsZero() && time.Since(f.ended) > keepDeparted })
	departed = map[kv.OwnerID]lastFiles{}
	for id, f := range d.nodes {
		if _, exists := current[id]; !exists {
			f.ended = cmp.Or(f.ended, time.Now())
			d.nodes[id], departed[id] = f, f
		}
	}
	return departed
}

// nameOf returns the name in a node's facts, or "".
func nameOf(view kv.View, id kv.OwnerID) string {
	var facts struct{ Name string } // a part of cluster.NodeFacts
	entry, _ := view.Get(kv.Key("gateway/nodes/" + id))
	_ = json.Unmarshal(entry.Value, &facts) // the caller then uses the id
	return facts.Name
}
