package cluster

import (
	"time"

	"grapevine/kv/gossip"
)

// A voter or learner gets its changes from raft. While raft delivers nothing, for example because the link to the leader
// is broken, it takes signed commits from other nodes, as an edge does. They never enter its log, so they count for neither
// a quorum nor an election. Raft later skips the entries that the store has.

// stallAfter is how long raft may deliver nothing before it counts as stalled. It is longer than an election.
const stallAfter = 3 * time.Second

// operators returns the stream by which gossip spreads the operators' keys, which are the replicated keys that aren't ephemeral.
func (m *member) operators() gossip.Stream {
	if m.raft == nil {
		return gossip.Operators(m.store, m.id.Verify)
	}
	return gossip.OperatorsBesideRaft(m.store, m.id.Verify)
}

// raftStalls reports whether a node in raft's configuration needs other nodes to catch up.
func (m *member) raftStalls() bool {
	if m.raft.Hangs() {
		return true
	}
	replication, entries := m.raft.Silence()
	if entries < stallAfter {
		return false
	}
	if replication >= stallAfter {
		return true
	}
	// The log is current. The store can still lack commits that the leader had from other nodes, after all voters were
	// restored from backups. A node that is ahead of the leader is no reason to pull: it contradicts the cluster.
	g, have := m.gossipPeer.Load(), m.n.rev()
	return g != nil && g.Behind(have) >= stallAfter && g.Applied()[m.lead.node()].Rev.Compare(have) > 0
}
