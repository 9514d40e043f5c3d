package cluster

import (
	"context"
	"slices"
	"time"

	"grapevine/agent/announcing"
	"grapevine/kv"
)

// During a restart, a node is silent for a moment, but its old process still forwards requests. So it must not count as stopped.

// restartAwaited is how long other nodes wait for a node that restarts, even if it seems to be dead.
const restartAwaited = 5 * time.Minute

// TellFacts announces a new result of Options.Restart or Options.DrainedSince.
func (n *Node) TellFacts() {
	if m := n.member.Load(); m != nil {
		m.announceFacts()
	}
}

// PrepareRestart transfers leadership, and waits until the other gateways know about the restart, or ctx is done.
func (n *Node) PrepareRestart(ctx context.Context) {
	n.TellFacts()
	if n.Leads() {
		_ = n.member.Load().raft.TransferLeadership(ctx, "") // without it, the others elect a leader, or there are none
	}
	n.AwaitOwned(ctx, kv.OwnerID(n.o.ID))
}

// CloseForRestart is like Close, but tells no other node, and leaves the connections of DialRelay and Options.Relay open.
func (n *Node) CloseForRestart(ctx context.Context) error {
	if m := n.member.Load(); m != nil {
		m.restarts.Store(true)
		m.mux.KeepUnlimited()
	}
	return n.Close(ctx)
}

// AwaitContact waits briefly until gossip has listed other nodes, if the store knows of any. It may be called before Run.
func (n *Node) AwaitContact(ctx context.Context) {
	if m := n.member.Load(); m != nil && len(n.facts().of) > 1 {
		m.announcer.awaitContact(ctx)
	}
}

// restartFacts returns Level and RestartingUntil of this node's facts.
func (n *Node) restartFacts() (level int, until int64) {
	if n.o.Restart == nil {
		return FeatureLevel, 0
	}
	restarting, level := n.o.Restart()
	if restarting {
		until = n.o.Clock.Now().Add(restartAwaited).Unix()
	}
	return level, until
}

// anyRestarts reports whether one of the nodes has recently begun a restart.
func (n *Node) anyRestarts(nodes []announcing.Node) bool {
	return slices.ContainsFunc(nodes, func(node announcing.Node) bool {
		left := time.Unix(n.facts().of[node.ID].RestartingUntil, 0).Sub(n.o.Clock.Now())
		return left > 0 && left < 2*restartAwaited // a wrong date must not delay all waits for good
	})
}
