package cluster

import (
	"context"
	"slices"
	"time"

	"grapevine/agent/internal/peer"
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
	servers := slices.DeleteFunc(m.raft.Peers(), func(p consensus.Peer) bool { return p.Role != consensus.RoleVoter })
	quorum := len(servers)/2 + 1
	servers = slices.DeleteFunc(servers, func(p consensus.Peer) bool { return p.Node == m.n.o.ID || !p.Reachable })
	isOld := func(failure time.Time) bool { return !failure.IsZero() && time.Since(failure) >= handOverAfter }
	isTroubled := func(p consensus.Peer) bool { return isOld(found.troubled[gossip.NodeID(p.Node)].since) }
	if len(servers) < quorum || !isOld(found.inbound.failing) && !slices.ContainsFunc(servers, isTroubled) {
		return
	}
	// A call that fails is a sign of the same fault, because raft does reach these voters.
	connects := peer.Map(servers, len(servers), func(from consensus.Peer) bool {
		probe := l.probeFrom(ctx, gossip.NodeID(from.Node), m.n.o.ID)
		return probe != nil && probe.OK
	})
	if len(slices.DeleteFunc(connects, func(ok bool) bool { return ok })) < quorum {
		return
	}
	for i, to := range servers {
		witness := servers[(i+1)%len(servers)]
		if probe := l.probeFrom(ctx, gossip.NodeID(witness.Node), to.Node); probe != nil && !probe.OK {
			continue
		}
		err := m.raft.TransferLeadership(ctx, to.ID)
		m.n.o.Logger.Warn("handing over the leadership, because most voters can't connect to this node", "to", m.nameOf(to.Node), "err", err)
		return
	}
}
