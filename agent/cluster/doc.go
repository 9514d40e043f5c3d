// Package cluster is one node's membership in a cluster. It connects the node's identity, its port, the order of
// writes, and their replication.
//
//	             ┌ gv-raft/1    kv/consensus   one order of writes, on voters
//	mux ─────────┼ gv-ml/1, UDP kv/gossip      membership
//	(identity)   ├ gv-spread/1  kv/gossip      pushes and pulls
//	             ├ gv-peer/1    calls          HTTP between nodes: writes to the leader, its responses, the API
//	             └ gv-join/1    nodeauth.JoinServer  nodes that want to join
//
// A Node begins outside of any cluster. It enters one because its disk has an identity, by founding a cluster,
// or with a join token. Joining may take any time; meanwhile the node serves the content of its store. It
// remains a member until it leaves.
//
// A Node may be used concurrently.
package cluster
