// Package queue lets requests wait for a place within the limits of their cluster, on one node or on all together.
//
//	request ─► Ticket ─► Queue's ledger ─► link ═ stream ═► owner's ledger
//
// A ledger counts places and orders the requests that wait. Each Queue has one for its node's requests. If the queue is
// shared, that ledger only counts, and the ledger of one node, the owner, decides. While no owner serves the queue, the
// node's own ledger decides again, with a share of the limits. docs/design/backends.md#queues has the reasons.
package queue
