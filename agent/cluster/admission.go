package cluster

import (
	"fmt"

	"grapevine/agent/nodeauth"
	"grapevine/gateway/spec"
)

// checkJoin is nodeauth.JoinServerOptions.Check. It refuses a node with a valid token if the node is too old for the cluster or its
// configuration, or if its id is known and it would become read-only or stop being read-only.
func (m *member) checkJoin(request *nodeauth.JoinRequest) *nodeauth.Refusal {
	refuse := func(reason nodeauth.Reason, format string, args ...any) *nodeauth.Refusal {
		return &nodeauth.Refusal{Reason: reason, Message: fmt.Sprintf(format, args...)}
	}
	// A voter doesn't know the keys of all nodes, so the holder of a read-only token could otherwise speak for one of them.
	for _, owner := range m.store.Owners() {
		if string(owner.Owner) == request.Node && owner.Mark.ReadOnly() != request.Role.ReadOnly() {
			return refuse(nodeauth.ReasonTaken, "node id %s: a node can't become read-only, or stop being so; use a new data directory", request.Node)
		}
	}
	if request.Level < spec.MinLevel {
		return refuse(nodeauth.ReasonLevel, "version %s is too old for this cluster: upgrade this node to release %s or later first",
			request.Version, spec.PreviousRelease)
	}
	// A member comes here to renew its certificate, also after a downgrade.
	_, isMember := m.n.facts().of[request.Node]
	if request.Level >= FeatureLevel || isMember || !m.isUpgraded() {
		return nil
	}
	if reliance := m.reliance(); reliance != "" {
		return refuse(nodeauth.ReasonLevel, "version %s may ignore access rules or lose routes, because %s: upgrade this node to version %s first",
			request.Version, reliance, m.n.o.Version)
	}
	return nil
}
