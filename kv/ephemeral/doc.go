// Package ephemeral stores ephemeral keys. Each belongs to one node, and disappears with it.
//
//	Own.Put ───► Keys ──publish──► what this node shows
//	                │  ▲
//	         MadeOwned ApplyOwned ───► other nodes
//
// For example, gateway/instances/shop/a1 belongs to the node to which that instance has announced itself. That node is the
// key's owner. Only the owner writes a key, in numbered changes. A Mark is a position in them. Nodes with the same mark of an
// owner have the same state of its keys, regardless of how they received it. If several owners write the same
// key, all nodes show the value of the same owner. To show a value means to pass it to the store, whose readers then see it.
//
// Keys does not depend on package kv: it needs only a Disk, and a function that receives the entries to show.
// All methods may be called concurrently.
//
// See docs/design/replication.md#ephemeral-keys for the reasons.
package ephemeral
