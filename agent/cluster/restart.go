package cluster

import (
	"context"
	"slices"
	"time"

	"grapevine/agent/announcing"
	"grapevine/kv"
)

// In a restart, a new process replaces the agent's running process. The node doesn't respond to other nodes for a moment, but its old
// process still forwards requests. So the node announces the restart in its NodeFacts, and other nodes keep waiting for it instead of
// counting it as stopped.

// restartAwaited is how long other nodes wait for a node that restarts, even if it seems to be dead.
const restartAwaited = 5 * time.Minute

// TellFacts sends this node's NodeFacts to the other nodes. Call it when the result of Options.Restart or Options.DrainedSince has
// changed.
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

// CloseForRestart closes the Node without telling the other nodes that it stops. The connections of DialRelay and Options.Relay stay
// open.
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

// restartFacts returns the values for the fields Level and RestartingUntil of this node's NodeFacts.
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
