// Package eventservice connects the recorder of package events to the other nodes.
package eventservice

import (
	"context"
	"time"

	"grapevine/agent/events"
	"grapevine/internal/base/peer"
)

// The time limit bounds how long a node that hangs can delay the reporter. The journal of a read-only edge is ignored.
var call = peer.Post[events.Request, events.Response]("/node/events").Within(3 * time.Second).ToReadOnly().FromReadOnly()

// Serve lets other nodes call the recorder that get returns, which is nil while the node starts.
func Serve(r *peer.Router, get func() *events.Recorder) {
	call.Serve(r, func(ctx context.Context, request events.Request) (events.Response, error) {
		if peer.CallerIsReadOnly(ctx) {
			request.Journal = nil
		}
		if recorder := get(); recorder != nil {
			return recorder.Answer(request), nil
		}
		return events.Response{}, peer.ErrStarting
	})
}

// Cluster implements events.Cluster.
type Cluster struct{ peer.Cluster }

func (c Cluster) Members() (members []events.Member) {
	for m := range c.Cluster.Members() {
		members = append(members, events.Member{ID: m.ID, Name: m.Name, Address: m.Address, Alive: m.Alive, Dead: m.Dead, Voter: m.Voter, ReadOnly: m.ReadOnly})
	}
	return members
}

func (c Cluster) Reports(node string) bool {
	facts, known := c.Facts(node)
	if !known {
		return true // otherwise, a node that has just started would replace the leader as the reporter
	}
	return facts.Addresses["http"] != ""
}

func (c Cluster) Call(ctx context.Context, to events.Member, request events.Request) (events.Response, error) {
	response, readOnly, err := call.AskAny(ctx, c.Cluster, to.ID, request)
	if readOnly {
		response.Journal = nil
	}
	return response, err
}
