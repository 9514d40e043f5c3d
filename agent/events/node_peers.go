package events

import (
	"context"
	"slices"
	"time"

	"grapevine/agent/nodeauth"
	"grapevine/internal/base/peer"
)

// This file connects the recorder of package events to the other nodes.

// peerCall is the call with which the reporter, the node that records the cluster's events, collects each node's problems. Its
// time limit bounds the delay from a node that hangs. A journal that a read-only edge sends is ignored.
var peerCall = peer.Post[Request, Response]("/node/events").Within(3 * time.Second).ToReadOnly().FromReadOnly()

// Serve lets other nodes call a recorder.
func Serve(r *peer.Router, recorder *Recorder) {
	peerCall.Serve(r, func(ctx context.Context, request Request) (Response, error) {
		if peer.CallerIsReadOnly(ctx) {
			request.Journal = nil
			request.ReportHash = "" // it would take the place of the reporter, which waits to be told of changes
		}
		caller, _ := nodeauth.PeerFrom(ctx)
		return recorder.Answer(caller.Node, request), nil
	})
}

// NodePeers implements Cluster.
type NodePeers struct{ peer.Cluster }

func (c NodePeers) Members() []peer.Member { return slices.Collect(c.Cluster.Members()) }

// Reports reports whether a node can be the reporter, which needs a gateway.
func (c NodePeers) Reports(node string) bool {
	facts, known := c.Facts(node)
	if !known {
		return true // otherwise, a node that has just started would replace the leader as the reporter
	}
	return facts.Addresses["http"] != ""
}

func (c NodePeers) IsDrained(node string) bool {
	facts, _ := c.Facts(node)
	return facts.Drained
}

func (c NodePeers) Call(ctx context.Context, to peer.Member, request Request) (Response, error) {
	response, readOnly, err := peerCall.AskAny(ctx, c.Cluster, to.ID, request)
	if readOnly {
		response.Journal = nil
	}
	return response, err
}
