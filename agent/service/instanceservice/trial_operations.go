package instanceservice

import (
	"strings"

	"grapevine/agent/announcing"
	"grapevine/agent/apitoken"
	"grapevine/agent/operation"
	"grapevine/gateway/plan"
)

// This file serves the reports by which commands judge a new instance. The commands decide themselves, so that a trial outlasts a
// restart of the agent.

// reportInstances serves GET /v1/instances/{route}/reports.
func (h *Handler) reportInstances(c *operation.Call) error {
	service := strings.ToLower(c.Named[0])
	if err := c.CoversCluster(service); err != nil {
		return err
	}
	q := Question{Services: []string{service}}
	if c.Token != nil && c.Token.Role == apitoken.RoleAnnounce {
		client := plan.Announcer{Token: announcing.HashToken(operation.BearerToken(c.R)), Remote: c.Listener == operation.Remote}
		switch isOwn, mayBecomeOwn := h.Leases.IsServiceOf(client, service); {
		case c.Listener == operation.Peers || !mayBecomeOwn:
			return operation.CodeDenied.Errorf("%s has the role announce, so it sees only its own services, on the node that it asks", c.Author())
		case !isOwn:
			q.Services = nil // its instance has not started yet, or has ended
		}
	}
	return c.OK(h.Reporter.Ask(c.R.Context(), q))
}

// reportLease serves GET /v1/announce/{lease}/reports.
func (h *Handler) reportLease(c *operation.Call, lease *announcing.Lease) error {
	return c.OK(h.Reporter.Ask(c.R.Context(), Question{Services: []string{plan.IDOf(plan.ServiceKey(lease.Key()))}}))
}
