// Package instanceservice serves the API's operations on instances: services announce them, and operators list, drain and weigh them.
//
// An instance is a running copy of a service. It has either announced itself to a node, which is called its owner, or was discovered
// in a source such as Kubernetes. A discovered instance can't be changed through this API.
package instanceservice

import (
	"context"
	"net/http"

	"grapevine/agent/announcing"
	"grapevine/agent/membership"
	"grapevine/agent/operation"
	"grapevine/agent/operation/endpoint"
	"grapevine/agent/service/tokenservice"
	"grapevine/agent/service/tunnelservice"
	"grapevine/gateway"
	"grapevine/gateway/announced/duplicates"
	"grapevine/gateway/spec"
	"grapevine/kv"
)

// Store is the part of the node's store that has the instances.
type Store interface {
	View() kv.View
	duplicates.Store
}

// Gateway is the part of the proxy that knows the instances. api.Gateway describes its methods.
type Gateway interface {
	Table() *gateway.Table
	Instances() []gateway.InstanceStatus
	WaitOwned(ctx context.Context, owner kv.OwnerID, mark kv.OwnerMark) error
}

// Handler serves the operations on instances. api.Options describes the fields that it shares with Handler, and which may be nil.
type Handler struct {
	Store      Store
	Gateway    Gateway
	Members    *membership.Handler
	Leases     *announcing.Leases
	Tunnels    *tunnelservice.Hub
	Announcers *tokenservice.Announcers
	Reporter   *Reporter
	Trials     Trials
	Readable   func(key string, parts ...spec.Newer) error

	// NodeID returns the id of this node.
	NodeID func() string
	// CheckAddress returns an error if an instance's address leads to this node's own API or listeners.
	CheckAddress func(*spec.Decoded) error
	// Forward passes a request for an operation to the API of another node.
	Forward func(c *operation.Call, op operation.Operation, other http.Handler) error
}

var noSuchInstance = operation.Fails(404, "not_found: no such instance is announced")

// Operations returns the operations below /v1/instances.
func Operations(h *Handler) []operation.Operation {
	undone := operation.Fails(409, "refused: the drain was undone during the wait")
	return append([]operation.Operation{
		{
			Endpoint: endpoint.ListInstances, Serve: h.instances,
			Summary:   "The announced and discovered instances",
			Text:      "All instances that the node knows of, announced to it or to other nodes. A node without a gateway lists no discovered instances.",
			Params:    []operation.Param{{Name: "route", Text: "only this route's instances"}},
			Responses: operation.Responses(InstanceList{}, "the instances", operation.BadRequest),
		},
		{
			Endpoint: endpoint.ReportInstances, Serve: h.reportInstances,
			Summary: "What each gateway knows about the instances of a service",
			Text: "Each gateway may try one connection to each instance. A token with the role announce may ask too. It sees the services that a grant " +
				"names for it, and those that it has announced at this node.",
			Responses: operation.Responses(Reports{}, "the reports", operation.BadRequest),
		},
		{
			Endpoint: endpoint.ReportTrial, Serve: h.reportTrial,
			Summary: "Record the result of an instance's trial",
			Text: "A failure is the event instance.rejected, and a problem until an instance of the service passes. A token with the role announce " +
				"may report on its own services.",
			Body:      &operation.Body{Types: []string{operation.TypeJSON}, Document: TrialResult{}, Limit: operation.MaxSmallBody},
			Responses: operation.Responses(TrialResult{}, "what was recorded", operation.BadRequest),
		},
		{
			Endpoint: endpoint.DrainInstance, Serve: h.drainInstance,
			Summary: "Drain an instance",
			Text: "Any node accepts the request and passes it to the node where the instance is announced. It answers once every live gateway has confirmed " +
				"that it sends the instance no more requests, or when the timeout is over; the status is 200 in both cases. The instance stays drained " +
				"until this is undone or the instance is gone, even if the agent restarts.",
			Params:    []operation.Param{{Name: "timeout", Text: "how long to wait for the gateways; 30s by default, at most 10m"}},
			Responses: operation.Responses(DrainResult{}, "the confirmations of the gateways", operation.BadRequest, noSuchInstance, undone, operation.Unreachable),
		},
		{
			Endpoint: endpoint.UndrainInstance, Serve: h.undrainInstance,
			Summary:   "Send requests to a drained instance again",
			Params:    operation.OnlyTimeout,
			Responses: operation.Responses(UndrainResult{}, "the instance no longer drains", operation.BadRequest, noSuchInstance, operation.Refused, operation.Unreachable),
		},
	}, weightOperations(h)...)
}
