package api

import (
	"grapevine/agent/operation"
	"grapevine/agent/operation/endpoint"
	"grapevine/gateway/analysis/replay"
	"grapevine/kv"
)

// PlanRequest is the body of POST /v1/plan.
type PlanRequest struct {
	Operations []Op `json:"operations" doc:"the change, as in the field then of a transaction"`
}

func planOperations(a *API) []operation.Operation {
	return []operation.Operation{{
		Endpoint: endpoint.Plan, NeedsGateway: true, Serve: a.plan,
		Summary: "What a change would do to recent requests",
		Text: "Checks the change like a dry run of a transaction, and replays the node's sample of requests. Nothing is written. " +
			"A token needs the role write, because the response contains the URLs of clients.",
		Params: operation.OnlyTimeout,
		Body:   operation.BatchBody(PlanRequest{}),
		Responses: operation.Responses(
			replay.Report{}, "the affected requests",
			operation.BadRequest,
			operation.Fails(422, "invalid: faults lists everything that is wrong"),
		),
	}}
}

func (a *API) plan(c *operation.Call) error {
	c.Audited = true // nothing is changed
	if a.Gateway == nil {
		return operation.CodeRefused.Errorf("the gateway of node %q does not sample requests", a.BareNode().Name)
	}
	var doc PlanRequest
	if err := c.Document(operation.MaxBatchBody, &doc); err != nil {
		return err
	}
	b := batch{epoch: a.epoch(), seal: a.seal}
	dryRun := kv.Txn{ID: c.ID, By: c.By(), At: a.Now(), Then: b.ops("operations", doc.Operations)}
	if err := b.err(); err != nil {
		return err
	}
	if _, err := a.propose(c, proposal{txn: dryRun, dryRun: true, authored: true}); err != nil {
		return err
	}
	return c.Result(a.Gateway.Replay(c.R.Context(), dryRun.Then))
}
