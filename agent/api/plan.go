package api

import (
	"context"
	"net/http"

	"grapevine/agent/access"
	"grapevine/gateway/replay"
	"grapevine/kv"
)

// PlanRequest is the body of POST /v1/plan.
type PlanRequest struct {
	Operations []Op `json:"operations" doc:"the change, as in the field then of a transaction"`
}

// replayer is a Gateway that samples requests.
type replayer interface {
	Replay(ctx context.Context, ops []kv.Op) (replay.Report, error)
}

func planOperations(a *API) []operation {
	return []operation{{
		name: "plan", gateway: true, method: http.MethodPost, path: "/v1/plan", serve: a.plan,
		role: access.RoleWrite, scope: allKeys,
		summary: "What a change would do to recent requests",
		text: "Checks the change like a dry run of a transaction, and replays the node's sample of requests. Nothing is written. " +
			"A token needs the role write, because the response contains the URLs of clients.",
		params: []param{timeoutParam},
		body:   &body{types: []string{typeJSON}, document: PlanRequest{}, limit: maxBatchBody},
		answers: []answer{
			{status: 200, text: "the affected requests", document: replay.Report{}},
			badRequest,
			{status: 422, text: "invalid: faults lists everything that is wrong", document: Problem{}},
		},
	}}
}

func (a *API) plan(c *call) error {
	c.audited = true // nothing is changed
	g, ok := a.Gateway.(replayer)
	if !ok {
		return codeRefused.errorf("the gateway of node %q does not sample requests", a.Node().Name)
	}
	var doc PlanRequest
	if err := c.document(maxBatchBody, &doc); err != nil {
		return err
	}
	b := batch{epoch: a.epoch(), seal: a.seal}
	trial := kv.Txn{ID: c.id, By: c.by(), At: a.Now(), Then: b.ops("operations", doc.Operations)}
	if err := b.err(); err != nil {
		return err
	}
	if _, err := a.propose(c, trial, true); err != nil {
		return err
	}
	report, err := g.Replay(c.r.Context(), trial.Then)
	if err == nil {
		c.answer(http.StatusOK, report)
	}
	return err
}
