package api

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"grapevine/agent/membership"
	"grapevine/agent/operation"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
)

// This file lets a node without a gateway serve the operations that need one. It forwards them as if the client had named a
// gateway with ?node=, so the client's rights and the limits of edges apply in the same way.

// maxGatewaysTried limits the time of a request on a node that is cut off.
const maxGatewaysTried = 3

// passToGateway forwards a request to a gateway of this node's choice.
func (a *API) passToGateway(c *operation.Call, op operation.Operation) error {
	if !a.mayPass(c, op) {
		return operation.CodeRefused.Errorf("node %q runs no gateway (--no-gateway); use another node", a.BareNode().Name)
	}
	m, found := a.chooseGateway(c.R.Context())
	if !found {
		return operation.CodeUnreachable.Errorf("node %q runs no gateway (--no-gateway), and reaches none that it could ask; agent members lists the nodes", a.BareNode().Name)
	}
	return a.passTo(c, op, m)
}

// patchWithoutGateway passes a merge into a route to a gateway, unless the store has that route. Only a gateway knows the files and
// the announced route from which such a merge starts. If none responds, this node can still store settings.
func (a *API) patchWithoutGateway(c *operation.Call, op operation.Operation) error {
	key, err := operation.WritableKey(c.Rest)
	if err != nil {
		return err
	}
	entry, stored := a.Store.View().Get(key)
	lacksBase := strings.HasPrefix(string(key), plan.RoutePrefix) && (!stored || spec.IsSettings(string(key), entry.Value))
	if lacksBase && a.mayPass(c, op) {
		if m, found := a.chooseGateway(c.R.Context()); found {
			return a.passTo(c, op, m)
		}
	}
	return op.Serve(c)
}

// mayPass reports whether a request is not meant for this node itself, and another node would accept it from this one.
func (a *API) mayPass(c *operation.Call, op operation.Operation) bool {
	_, namesNode := c.Query["node"]
	return !namesNode && c.Listener != operation.Peers && !a.ReadOnly && EdgeMayForward(c.R) && mayForwardToken(c, op)
}

func (a *API) passTo(c *operation.Call, op operation.Operation, m membership.Member) error {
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
