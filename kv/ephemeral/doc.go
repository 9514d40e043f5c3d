// Package ephemeral stores ephemeral keys. Each belongs to one node, and disappears with it.
//
//	Own.Put ───► Keys ──publish──► what this node shows
//	                │  ▲
//	         MadeOwned ApplyOwned ───► other nodes
//
// Only the owner writes a key, in numbered changes. A Mark is a position in them. Nodes with the same mark of an
// owner have the same state of its keys, regardless of how they received it. If several owners write the same
// key, all nodes show the value of the same owner.
//
// Keys does not depend on package kv: it needs only a Disk, and a function that receives the entries to show.
// All methods may be called concurrently.
//
// See docs/design/replication.md#ephemeral-keys for the reasons.
package ephemeral
