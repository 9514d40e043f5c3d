package api

import (
	"net/http"

	"grapevine/agent/operation"
	"grapevine/agent/operation/endpoint"
	"grapevine/agent/service/instanceservice"
)

func (a *API) targetsOperation() operation.Operation {
	return operation.Operation{
		Endpoint: endpoint.Targets, Serve: a.targets,
		Summary: "The announced instances, as targets for Prometheus",
		Text: "In the format of HTTP service discovery. It lists each instance that has a TCP address, whatever its state. Only its own node " +
			"lists an instance on loopback. A token with prefixes gets only its own services.",
		Responses: operation.Responses(
			[]instanceservice.Target{}, "the targets",
			operation.Fails(503, "not_ready: the node has just started, and may not know all instances"),
		),
	}
}

// ServeTargets serves GET /targets to a client that needs no token.
func (a *API) ServeTargets(w http.ResponseWriter, r *http.Request) {
	c := &operation.Call{W: &operation.Recorder{ResponseWriter: w}, R: r, Listener: operation.Remote, Node: a.host}
	if err := a.targets(c); err != nil {
		c.AnswerProblem(failureOf(err).Problem())
	}
}

func (a *API) targets(c *operation.Call) error {
	// After an error Prometheus keeps its targets, whereas an incomplete list would remove some.
	if a.waitingReason() != "" {
		return operation.CodeNotReady.Errorf("this node may not know all instances yet; agent status says why")
	}
	// c.OK would hide the values of the files' variables, which an address or a label may happen to contain.
	c.W.Header().Set("Content-Type", operation.TypeJSON)
	_ = operation.Encode(c.W, a.instances.Targets(c)) // an error means that the connection is broken
	return nil
}
