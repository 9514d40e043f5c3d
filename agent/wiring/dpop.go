package wiring

import (
	"context"
	"time"

	"grapevine/agent/service"
	"grapevine/gateway/auth/dpop"
	"grapevine/internal/base/peer"
)

// This file lets a node spend a DPoP proof on the node that has issued its nonce.

// A client waits for this call, and only needs another nonce if it fails.
var proofCall = peer.Post[dpop.Use, dpop.Decision]("/node/proof").FromReadOnly().Within(time.Second)

// connectProofs joins the ledger of a node's gateway to the ledgers of its cluster.
func connectProofs(n *service.Node) {
	if n.Peers == nil {
		return
	}
	ledger := n.Gateway.Proofs()
	proofCall.Serve(n.Router, func(_ context.Context, u dpop.Use) (dpop.Decision, error) { return ledger.Record(u), nil })
	ledger.Join(&dpop.Cluster{Self: n.ID, Ask: func(ctx context.Context, node string, u dpop.Use) dpop.Decision {
		// A compromised read-only edge could accept a proof twice, so only other read-only edges believe it.
		member, known := n.Peers.Member(node)
		if !known || !member.Alive || (member.ReadOnly && !n.ReadOnly()) {
			return dpop.Unknown
		}
		spend := proofCall
		if n.ReadOnly() {
			spend = proofCall.ToReadOnly()
		}
		decision, err := spend.Ask(ctx, n.Peers, node, u)
		if err != nil {
			n.Logger.Debug("the node of a DPoP nonce did not answer", "peer", member.Name, "err", err)
			return dpop.Unknown
		}
		return decision
	}})
}
