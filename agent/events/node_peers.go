package events

import (
	"context"
	"slices"
	"time"

	"grapevine/internal/base/peer"
)

// This file connects the recorder of package events to the other nodes.

// The time limit bounds how long a node that hangs can delay the reporter. The journal of a read-only edge is ignored.
var peerCall = peer.Post[Request, Response]("/node/events").Within(3 * time.Second).ToReadOnly().FromReadOnly()

// Serve lets other nodes call a recorder.
func Serve(r *peer.Router, recorder *Recorder) {
	peerCall.Serve(r, func(ctx context.Context, request Request) (Response, error) {
		if peer.CallerIsReadOnly(ctx) {
			request.Journal = nil
		}
		return recorder.Answer(request), nil
	})
}

// NodePeers implements Cluster.
type NodePeers struct{ peer.Cluster }

func (c NodePeers) Members() []peer.Member { return slices.Collect(c.Cluster.Members()) }

func (c NodePeers) Reports(node string) bool {
	facts, known := c.Facts(node)
	if !known {
		return true // otherwise, a node that has just started would replace the leader as the reporter
	}
	return facts.Addresses["http"] != ""
}

func (c NodePeers) Call(ctx context.Context, to peer.Member, request Request) (Response, error) {
	response, readOnly, err := peerCall.AskAny(ctx, c.Cluster, to.ID, request)
	if readOnly {
		response.Journal = nil
	}
	return response, err
}
