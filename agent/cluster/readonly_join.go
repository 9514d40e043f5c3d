package cluster

import (
	"context"
	"fmt"
	"time"

	"grapevine/agent/api"
	"grapevine/internal/sleep"
)

// Older nodes reject the certificate of a read-only edge, but would give its relayed keys and its gossip the weight of any
// other node's. So the two never share a cluster.

// readOnlyLevel is the first feature level that knows read-only edges.
const readOnlyLevel = 3

// awaitReadOnlyLevel returns an error unless all nodes know read-only edges. It waits for the level of a node that has just
// joined.
func (m *member) awaitReadOnlyLevel(ctx context.Context) error {
	const pause = 100 * time.Millisecond
	ctx, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()
	for m.lowestLevel() < readOnlyLevel {
		if behind := tooOld(m.n.facts().of, readOnlyLevel); behind != "" {
			return &api.RefusedError{Reason: needsReadOnlyLevel(behind)}
		}
		if !sleep.For(ctx, pause) {
			return &api.NotReadyError{Reason: needsReadOnlyLevel("a node has not reported its level yet: try again, or look for it in agent members")}
		}
	}
	return nil
}

func needsReadOnlyLevel(behind string) string {
	return fmt.Sprintf("read-only edges need feature level %d on all nodes; %s", readOnlyLevel, behind)
}
