// Package queue lets requests wait for a slot within the limits of their cluster, on one node or on all together.
//
//	Request ─► Queue's scheduler ─► link ═ stream ═► session ─► owner's scheduler
//
// A scheduler counts places and orders the requests that wait. Each Queue has one for its node's requests. If the queue is
// shared, that scheduler only counts, and the scheduler of one node, the owner, decides. While no owner serves the queue,
// the node's own scheduler decides again, with a share of the limits. docs/design/backends.md#queues has the reasons.
package queue
