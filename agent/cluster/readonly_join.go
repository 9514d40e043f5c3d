package cluster

import (
	"context"
	"fmt"
	"time"

	"grapevine/agent/api"
	"grapevine/agent/identity"
	"grapevine/internal/base/sleep"
	"grapevine/internal/followers"
	"grapevine/kv/gossip"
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

// checkJoin: see identity.DoorOptions.Check.
func (m *member) checkJoin(request *identity.JoinRequest) *identity.Refusal {
	refuse := func(reason identity.Reason, format string, args ...any) *identity.Refusal {
		return &identity.Refusal{Reason: reason, Message: fmt.Sprintf(format, args...)}
	}
	// A voter doesn't know the keys of all nodes, so the holder of a read-only token could otherwise speak for one of them.
	for _, owner := range m.store.Owners() {
		if string(owner.Owner) == request.Node && owner.Mark.ReadOnly() != request.Role.ReadOnly() {
			return refuse(identity.ReasonTaken, "node id %s: a node can't become read-only, or stop being so; use a new data directory", request.Node)
		}
	}
	if request.Role.ReadOnly() {
		if behind := tooOld(m.n.facts().of, readOnlyLevel); behind != "" {
			return refuse(identity.ReasonLevel, "%s", needsReadOnlyLevel(behind))
		}
	}
	if key := followers.FirstEnforced(m.store.View()); key != "" && request.Level < followers.RequirementsLevel {
		return refuse(identity.ReasonLevel, "this node is below feature level %d, and would not enforce %s: upgrade it", followers.RequirementsLevel, key)
	}
	if request.Level >= readOnlyLevel {
		return nil
	}
	var edges []string
	for _, member := range m.list() {
		if member.ReadOnly && member.Status != gossip.Left.String() {
			edges = append(edges, member.Node)
		}
	}
	if len(edges) > 0 {
		return refuse(identity.ReasonLevel, "this node is below feature level %d, which a cluster with read-only edges needs: upgrade it, or first remove %s",
			readOnlyLevel, nameNodes(edges))
	}
	return nil
}
