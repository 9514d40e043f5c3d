package events

import (
	"context"
	"time"

	"grapevine/internal/base/peer"
)

// This file connects the recorder of package events to the other nodes.

// The time limit bounds how long a node that hangs can delay the reporter. The journal of a read-only edge is ignored.
var peerCall = peer.Post[Request, Response]("/node/events").Within(3 * time.Second).ToReadOnly().FromReadOnly()

// Serve lets other nodes call the recorder that get returns, which is nil while the node starts.
func Serve(r *peer.Router, get func() *Recorder) {
	peerCall.Serve(r, func(ctx context.Context, request Request) (Response, error) {
		if peer.CallerIsReadOnly(ctx) {
			request.Journal = nil
		}
		if recorder := get(); recorder != nil {
			return recorder.Answer(request), nil
		}
		return Response{}, peer.ErrStarting
	})
}

// NodePeers implements Cluster.
type NodePeers struct{ peer.Cluster }

func (c NodePeers) Members() (members []Member) {
	for m := range c.Cluster.Members() {
		members = append(members, Member{ID: m.ID, Name: m.Name, Address: m.Address, Alive: m.Alive, Dead: m.Dead, Voter: m.Voter, ReadOnly: m.ReadOnly})
	}
	return members
}

func (c NodePeers) Reports(node string) bool {
	facts, known := c.Facts(node)
	if !known {
		return true // otherwise, a node that has just started would replace the leader as the reporter
	}
	return facts.Addresses["http"] != ""
}

func (c NodePeers) Call(ctx context.Context, to Member, request Request) (Response, error) {
	response, readOnly, err := peerCall.AskAny(ctx, c.Cluster, to.ID, request)
	if readOnly {
		response.Journal = nil
	}
	return response, err
}
