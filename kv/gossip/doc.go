// Package gossip tracks the members of a cluster and replicates streams of changes to every node.
//
//	            packets (UDP, encrypted)                streams (gv-spread/1)
//	memberlist  who is alive                 links      changes to the neighbours, at once
//	heads       with probes, after changes:  pulls      missing changes, as a delta
//	            latest change of each stream            or as a whole snapshot
//
// Package memberlist does membership and failure detection. It never carries data, because its broadcasts lose
// updates. Changes are pushed to the neighbours over connections that stay open. A node that learns from a head
// that it lacks changes pulls them. So pushes provide speed, and heads and pulls provide reliability.
//
// Every change is verified by its stream. Contradicting histories are never merged. They raise an Alarm, which
// stays until an operator decides.
//
// A Peer owns its goroutines from Open to Close. Its methods may be called concurrently. The values that they
// return are immutable.
//
// See docs/design/replication.md#gossip for the reasons.
package gossip
