// Package kv is the store. It keeps versioned keys on disk, and provides immutable views to readers.
//
//	Txn ──Resolve──► Commit ──Merge──► disk, synced ──► View ──► Changed, Watcher
//	conditions       effects           one bbolt          immutable
//	                                   transaction
//
// A transaction is resolved against a View into a Commit, which contains the changes without their conditions.
// All commits, from any source, enter through Merge. It applies a commit only to the head that the commit was
// made for. Hashes chain the commits, so that two histories can't be confused.
//
// The history is in memory, with the entries that each commit replaced. A past view is the current one with
// commits undone, and a Watcher is a cursor into the history. It has no queue, so it never loses an event
// silently: a watcher that is too slow gets an error.
//
// A Snapshot transfers a whole state to a node that is too far behind for commits, or in another epoch. Restore
// replaces that node's state.
//
// Readers never wait. A Store's lock admits one writer at a time. Everything may be used concurrently, except a
// Watcher.
//
// The folders are:
//
//	consensus  orders the writes of operators with Raft
//	gossip     tracks the members of a cluster, and brings changes to all of them
//	ephemeral  stores the keys that belong to one node, and disappear with it
//	keypath    defines valid keys
//	keyscope   defines which keys a token with prefixes owns
//	codec      encodes the values in records and messages
//
// See docs/design/replication.md#the-store for the reasons.
package kv
