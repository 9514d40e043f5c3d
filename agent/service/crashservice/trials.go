package crashservice

import (
	"context"
	"slices"
	"time"

	"grapevine/agent/service"
	"grapevine/internal/base/peer"
)

// A failed trial is a problem until an instance of its service passes one. That may happen at any node, which then tells all others.

// tellWithin limits the wait for the other nodes. One that misses the news lists the problem for the rest of its hour.
const tellWithin = 3 * time.Second

// passedCall has the id of a service. A read-only edge can't end the problems of other nodes.
var passedCall = peer.Post[string, peer.None]("/node/trial-passed").ToReadOnly()

// trialGap returns the name of the gap for the failed trials of a service.
func trialGap(route string) string { return localGaps + route + "/false/trial" }

// Service returns the alarms, and lets other nodes report passed trials. The node must have its cluster by then.
func (c *Crashes) Service() service.Service {
	passedCall.Serve(c.node.Router, c.passedHere)
	return service.Service{Alarms: c.Alarms}
}

// Passed ends the problem of a service's failed trials on all live nodes.
func (c *Crashes) Passed(ctx context.Context, route string) {
	_, _ = c.passedHere(ctx, route) // it never fails
	if c.node.Peers == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, tellWithin)
	defer cancel()
	peer.Each(slices.Collect(c.node.Peers.Members()), peer.AllNodes, func(_ int, m peer.Member) {
		if m.Alive && !m.Self {
			_, _ = passedCall.Ask(ctx, c.node.Peers, m.ID, route) // see tellWithin
		}
	})
}

func (c *Crashes) passedHere(_ context.Context, route string) (peer.None, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.deleteGap(trialGap(route))
	return peer.None{}, nil
}
