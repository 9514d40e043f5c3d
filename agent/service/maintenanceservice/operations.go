package maintenanceservice

import (
	"encoding/json"
	"net/http"
	"slices"

	"grapevine/agent/membership"
	"grapevine/agent/operation"
	"grapevine/agent/operation/endpoint"
	"grapevine/gateway"
	"grapevine/gateway/maintenance"
	"grapevine/gateway/spec"
	"grapevine/kv"
	"grapevine/kv/keyscope"
)

// This file serves /v1/maintenance. During a maintenance, also called a window, the gateway answers new requests with 503 or holds them
// for later. A maintenance covers one cluster, or the whole gateway if the cluster's id is "". It has one of two scopes:
//
//   - By default it applies on all nodes. It is then a key in the store, so beginning or ending it needs a quorum.
//   - With local=1 it applies only on the node that answers. That node keeps it on disk, and needs no quorum.
//
// A PUT replaces a running maintenance. With create=1 it fails instead, and with merge=1 it changes only the given fields. With at, it
// plans one for later.

// MaintenanceList is the response to GET /v1/maintenance.
type MaintenanceList struct {
	Rev         string                          `json:"rev" doc:"the revision of the live table"`
	Maintenance []maintenance.MaintenanceStatus `json:"maintenance" doc:"the active and the planned maintenances: first for the whole gateway, then for clusters"`
}

// MaintenanceChange is the response to a PUT and a DELETE below /v1/maintenance.
type MaintenanceChange struct {
	Cluster string            `json:"cluster" doc:"which cluster; empty: the whole gateway"`
	Scope   string            `json:"scope" doc:"all: on every node, stored as a key; node: only on the node that answers"`
	On      bool              `json:"on" doc:"whether it is switched on now"`
	Rev     string            `json:"rev,omitempty" doc:"the revision of the change; absent if the change is only for one node"`
	Value   json.RawMessage   `json:"value,omitempty" doc:"the value, as it is stored; absent when it was switched off"`
	Applied operation.Applied `json:"applied" doc:"the nodes that serve it"`
	DryRun  bool              `json:"dryRun" doc:"nothing was written"`
	Notices []spec.Fault      `json:"notices" doc:"remarks on the values, for example that one was converted"`

	BypassedBy []string `json:"bypassedBy,omitempty" doc:"the routes and tenants that still reach its addresses through another cluster; the maintenance's own key stands for other owners' keys"`

	OpenClusters []string `json:"openClusters,omitempty" doc:"the other clusters to which the route with this id still sends requests"`

	Counts *MaintenanceCounts `json:"counts,omitempty" doc:"the requests that it has affected on the live nodes; only when it is switched off"`

	Planned bool            `json:"planned,omitempty" doc:"it is the cluster's planned maintenance, which may have begun"`
	Further []FurtherChange `json:"further,omitempty" doc:"the clusters after the first, if the request names several; notices and bypassedBy cover all"`

	named   []string // all clusters of the request
	isAhead bool     // it is planned, and has not begun
}

// Gateway is the part of the proxy that keeps the maintenances. api.Gateway describes its methods.
type Gateway interface {
	Table() *gateway.Table
	BeginLocal(cluster string, value []byte, by string) error
	ChangeLocal(cluster string, change func(value []byte) ([]byte, error), by string) error
	EndLocal(cluster string) (was bool, err error)
}

// Handler serves the operations on maintenances.
type Handler struct {
	Gateway Gateway
	Members *membership.Handler
	// Store keeps the local maintenances. AwaitLocals waits until they are on disk.
	Store interface{ AwaitLocals() error }
	// Service asks the other gateways. If it is nil, a hold is not checked, and the end of a maintenance has no counts.
	Service *Service
	// InFiles returns the value that the configuration files have for a key, or why it can't be copied to the store.
	InFiles func(kv.Key, kv.View) (kv.Entry, error)
	// RemovedFields returns a notice if a new value of a key lacks fields of the stored one.
	RemovedFields func(kv.Key, []byte) []spec.Fault
	// CheckBackends returns notices on the backends of some maintenances that don't accept connections, with local from this node.
	CheckBackends func(c *operation.Call, ids []string, local bool) []spec.Fault
}

// Operations returns the operations below /v1/maintenance.
func Operations(h *Handler) []operation.Operation {
	noSuchCluster := operation.Fails(404, "not_found: there is no such cluster, or no running maintenance to merge with")
	notRunning := operation.Fails(404, "not_found: there is no running maintenance to merge with")
	return []operation.Operation{
		{
			Endpoint: endpoint.ListMaintenance, NeedsGateway: true, Serve: h.maintenance,
			Summary:   "What is under maintenance",
			Text:      "As the node that answers sees it, with the effects on that node.",
			Responses: operation.Responses(MaintenanceList{}, "the maintenances"),
		},
		beginOperation(h, endpoint.BeginMaintenance, "Put the whole gateway under maintenance", notRunning),
		endOperation(h, endpoint.EndMaintenance, "End the maintenance of the whole gateway"),
		beginOperation(h, endpoint.BeginClusterMaintenance, "Put clusters under maintenance", noSuchCluster),
		endOperation(h, endpoint.EndClusterMaintenance, "End the maintenance of clusters"),
	}
}

const severalText = " A path with a cluster can name up to 32, separated by commas; all or none are changed."

// LocalParam limits a change to the node that answers.
var LocalParam = operation.Switch("local", "1: change only the node that answers, without a write to the cluster; this works without a quorum")

// beginOperation returns the operation that begins a maintenance at the endpoint e. notFound documents its 404 response.
func beginOperation(h *Handler, e operation.Endpoint, summary string, notFound operation.Response) operation.Operation {
	create := operation.Switch("create", "1: only if this maintenance is not running")
	running := operation.Fails(412, "conflict: with create=1, the maintenance is running, or with at, is planned already; with at, the planned one is running")
	at := operation.Param{Name: "at", Text: "plan it for this time, such as 2026-12-01T10:00:00Z; create, merge and for then refer to the planned maintenance"}
	merge := operation.Switch("merge", "1: change only the given fields of the running maintenance; null removes a field")
	return operation.Operation{
		Endpoint: e, NeedsGateway: true, Serve: h.beginMaintenance, Summary: summary,
		Text: "New requests get 503 with Retry-After. The body is a maintenance, and may be empty. The request does the same as writing the key, " +
			"except that it accepts at, for, create, merge and local, the cluster must exist, and until must not be in the past. " +
			"With a hold, notices say what will cost requests, also in a dry run." + severalText,
		Params:    append(operation.WriteParams(), LocalParam, create, merge, at, operation.Param{Name: "for", Text: "how long it lasts, such as 30m"}),
		Body:      &operation.Body{Types: []string{operation.TypeJSON, operation.TypeYAML, operation.TypeShorthand}, Limit: operation.MaxValueBody},
		Responses: operation.WriteResponses(MaintenanceChange{}, notFound, running, operation.TooLarge),
	}
}

// endOperation returns the operation that ends a maintenance at the endpoint e.
func endOperation(h *Handler, e operation.Endpoint, summary string) operation.Operation {
	planned := operation.Switch("planned", "1: cancel or end the planned maintenance; otherwise it is ended only once it has begun, and no other one is running")
	answers := operation.WriteResponses(MaintenanceChange{}, operation.Fails(404, "not_found: there is no such maintenance"), operation.Conflicting)
	return operation.Operation{
		Endpoint: e, NeedsGateway: true, Serve: h.endMaintenance, Summary: summary,
		Text: "Deletes the key. With local=1, ends only the maintenance that was set on the answering node. " +
			"Notices say why clients will still get 503, and which backends don't accept connections, also in a dry run." + severalText,
		Params:    append(operation.WriteParams(), LocalParam, planned, operation.IfMatchParam),
		Responses: slices.DeleteFunc(answers, func(a operation.Response) bool { return a.Status == http.StatusUnprocessableEntity }), // there is no value
	}
}

// maintenance serves GET /v1/maintenance: the maintenances that the client may see.
func (h *Handler) maintenance(c *operation.Call) error {
	table := h.Gateway.Table()
	list := operation.OwnMaintenance(c, table.Maintenance())
	for i, m := range list {
		if m.Cluster != "" || c.Owns(keyscope.MaintenanceKey) {
			list[i].InFlight = new(inFlight(table, m.Cluster, m.AllowReads))
		}
	}
	return c.OK(MaintenanceList{Rev: table.Rev().String(), Maintenance: list})
}
