// Package consensus replicates operators' writes with Raft, so that all nodes apply them in the same order.
//
// A write is a kv.Txn. It passes through a log, which resolves it against the newest view into a kv.Commit,
// validates the resulting view, makes the commit durable, and merges it into the store. Writes are processed one
// at a time, so that two writes that are valid alone can't make an invalid combination.
//
//	Propose ─► resolve ─► check ─► merge (one sync for all waiting writes)
//
// There are three implementations. Single is for a standalone node, whose store defines the order. Raft is for a
// node of a cluster: the leader processes the writes, and a majority confirms them before they are merged. Edge
// is for a node outside of raft's configuration: it calls the leader, like a Raft that does not lead.
//
//	any node ─► leader: resolve ─► check ─► sign ─► raft's log ─► machine ─► Store.Merge
//	            one batch at a time         synced on a majority   on every server
//
// Each request has an id. A request that is repeated with the same id, after a broken connection or an election,
// gets the first response and makes no second commit. Errors distinguish a refused write, a write that was not
// tried (UnavailableError), and an unknown outcome (UnknownError).
//
// Raft runs the library hashicorp/raft as an instance, and replaces it with a new instance when the log and
// snapshots have to be read again. See transport and watchedStore for the faults of raft that this package works
// around.
//
// All methods may be called concurrently. See docs/design/cluster.md#the-path-of-a-write for the reasons.
package consensus
