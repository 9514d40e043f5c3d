package api

import (
	"cmp"
	"context"
	"slices"

	"grapevine/agent/membership"
	"grapevine/agent/operation"
	"grapevine/internal/base/xslices"
)

// This file lets a node without a gateway serve the operations that need one. It forwards them as if the client had named a
// gateway with ?node=, so the client's rights and the limits of edges apply in the same way.

const (
	// edgeMaintenanceLevel is the first feature level at which a node accepts the change of a maintenance from an edge.
	edgeMaintenanceLevel = 12
	// maxGatewaysTried limits the time of a request on a node that is cut off.
	maxGatewaysTried = 3
)

// passToGateway forwards a request to a gateway of this node's choice.
func (a *API) passToGateway(c *operation.Call, op operation.Operation) error {
	_, namesNode := c.Query["node"]
	isForThisNode := namesNode || c.Listener == operation.Peers
	if isForThisNode || a.ReadOnly || !EdgeMayForward(c.R) || !mayForwardToken(c, op) {
		return operation.CodeRefused.Errorf("node %q runs no gateway (--no-gateway); use another node", a.BareNode().Name)
	}
	m, found := a.chooseGateway(c.R.Context())
	if !found {
		return operation.CodeUnreachable.Errorf("node %q runs no gateway (--no-gateway), and reaches none that it could ask; agent members lists the nodes", a.BareNode().Name)
	}
	if !c.Reads() && m.Level != 0 && m.Level < edgeMaintenanceLevel {
		const text = "node %q runs no gateway (--no-gateway), and the gateway %q is too old to accept this change from it; upgrade a gateway, or send the request to one"
		return operation.CodeRefused.Errorf(text, a.BareNode().Name, m.Node)
	}
	other, err := a.Cluster.Ask(m.ID)
	if err != nil {
		return err
	}
	c.W.Header().Set(operation.GatewayHeader, m.Node)
	return a.forward(c, op, other)
}

// chooseGateway returns a gateway that responds. It prefers the newest release, and then the leader, which has all writes. The order
// is fixed, so that successive requests see the same counters. A read-only edge is not trusted to answer for the cluster.
func (a *API) chooseGateway(ctx context.Context) (_ membership.Member, found bool) {
	gateways := operation.Only(a.Cluster.Members(), func(m membership.Member) bool { return m.Live() && !m.NoGateway && !m.ReadOnly && !m.Self })
	rank := func(m membership.Member) int {
		switch {
		case m.Status == membership.StatusSuspect:
			return 2
		case m.Leader:
			return 0
		}
		return 1
	}
	slices.SortStableFunc(gateways, func(a, b membership.Member) int {
		return cmp.Or(cmp.Compare(b.Level, a.Level), cmp.Compare(rank(a), rank(b)))
	})
	// A gateway that has just failed still counts as alive, and a write can't be repeated elsewhere once it was sent.
	for _, m := range xslices.First(gateways, maxGatewaysTried) {
		if a.Cluster.Detour(ctx, m.ID) == "" {
			return m, true
		}
	}
	return membership.Member{}, false
}
