package wiring

import (
	"context"
	"time"

	"grapevine/agent/service/gatewaynode"
	"grapevine/gateway/auth/dpop"
	"grapevine/internal/base/peer"
)

// A DPoP proof (RFC 9449) must be accepted only once in the whole cluster. So each proof is recorded at the node that has issued
// its nonce. This file has the call with which other nodes ask that node.

// proofCall asks a node to record the use of a proof. Its time limit is short, because a client is waiting, and only has to fetch
// another nonce if the call fails.
var proofCall = peer.Post[dpop.Use, dpop.Decision]("/node/proof").FromReadOnly().Within(time.Second)

// connectProofs joins the ledger of a node's gateway to the ledgers of its cluster.
func connectProofs(n *gatewaynode.Node) {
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
