package cluster

import (
	"context"
	"time"

	"grapevine/internal/base/sleep"
	"grapevine/kv"
)

// filesEvery is the interval at which the node checks that its files still exist.
const filesEvery = 2 * time.Second

// watchFiles logs an error if the node's store or identity is deleted or replaced while the node runs. The
// node continues to serve from memory and raises an alarm, because its next start would begin with no data.
// Raft checks its own log, and stops taking part if the log is deleted.
func (m *member) watchFiles(ctx context.Context) {
	for sleep.For(ctx, filesEvery) {
		lost := m.n.lostFile()
		if was := m.lostFile.Swap(&lost); lost != "" && (was == nil || *was == "") {
			m.n.o.Logger.Error("a file of this node was deleted or replaced while it was in use", "file", lost)
		}
	}
}

// lostFile returns the path of a file that would be missing at the next start, or "" if there is none.
func (n *Node) lostFile() string {
	if lost, is := n.o.Store.CheckPlace().(*kv.LostError); is {
		return lost.Path
	}
	if path := n.file("identity"); path != "" && !exists(path) {
		return path
	}
	return ""
}

// lostFileAlarm returns "" while all files exist.
func (m *member) lostFileAlarm() string {
	lost := m.lostFile.Load()
	if lost == nil || *lost == "" {
		return ""
	}
	return *lost + " was deleted or replaced while it was in use. This node continues from memory, but would start without data next time: " +
		"replace the node (docs/operations/recovery.md)"
}
