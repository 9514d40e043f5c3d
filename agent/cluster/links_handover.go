package cluster

import (
	"context"
	"slices"
	"time"

	"grapevine/internal/peer"
	"grapevine/kv/consensus"
	"grapevine/kv/gossip"
)

// handOverAfter is how long a leader waits after a failed check of its links before it asks all voters.
const handOverAfter = 5 * time.Second

// handOverUnreachable transfers the leadership if most voters can't connect to this node, but to another one. Raft uses
// only the connections that the leader opens, so it would keep a leader to which no node can send a write.
func (l *links) handOverUnreachable(ctx context.Context, found findings) {
	m := l.m
	if !m.lead.leads() {
		return
	}
	others := slices.DeleteFunc(m.raft.Peers(), func(p consensus.Peer) bool { return p.Role != consensus.RoleVoter || p.Node == m.n.o.ID })
	needed := (len(others) + 1) / 2 // other voters for a quorum
	isOld := func(failure time.Time) bool { return !failure.IsZero() && time.Since(failure) >= handOverAfter }
	isTroubled := func(p consensus.Peer) bool { return p.Reachable && isOld(found.troubled[gossip.NodeID(p.Node)].since) }
	if !isOld(found.inbound.failing) && !slices.ContainsFunc(others, isTroubled) {
		return
	}
	connecting := countVoters(others, func(from consensus.Peer) bool {
		probe := l.probeFrom(ctx, gossip.NodeID(from.Node), m.n.o.ID)
		return probe != nil && probe.OK
	})
	if connecting >= needed {
		return
	}
	for _, to := range others {
		if to.Reachable && l.couldLead(ctx, to, others, needed) {
			err := m.raft.TransferLeadership(ctx, to.ID)
			m.n.o.Logger.Warn("handing over the leadership, because most voters can't connect to this node", "to", m.nameOf(to.Node), "err", err)
			return
		}
	}
}

// couldLead reports whether a voter can connect to enough of the others. If it can't be asked, as when its large packets to
// this node are lost, those that raft reaches count.
func (l *links) couldLead(ctx context.Context, voter consensus.Peer, others []consensus.Peer, needed int) bool {
	return needed <= countVoters(others, func(to consensus.Peer) bool {
		if to.ID == voter.ID {
			return false
		}
		probe := l.probeFrom(ctx, gossip.NodeID(voter.Node), to.Node)
		return probe == nil && to.Reachable || probe != nil && probe.OK
	})
}

// countVoters calls holds for all voters at once, and returns how often it was true.
func countVoters(voters []consensus.Peer, holds func(consensus.Peer) bool) int {
	return len(slices.DeleteFunc(peer.Map(voters, peer.AllNodes, holds), func(held bool) bool { return !held }))
}
