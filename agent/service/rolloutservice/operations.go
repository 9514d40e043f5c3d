package rolloutservice

import (
	"cmp"
	"context"
	"net/http"
	"time"

	"grapevine/agent/apitoken"
	"grapevine/agent/operation"
	"grapevine/gateway/rollout"
	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
	"grapevine/kv"
)

// outcomes returns the outcomes of a kind that the request may see. The result is never nil.
func outcomes(c *operation.Call, view kv.View, kind rollout.Kind) []rollout.Outcome {
	shown := []rollout.Outcome{}
	for _, o := range rollout.Outcomes(view) {
		if o.OfCanary() == (kind == rollout.Canary) && c.CoversKeys(o.Keys) == nil {
			o.Comparisons = comparisons(c, o.Comparisons)
			shown = append(shown, o)
		}
	}
	return shown
}

// comparisons leaves out the routes that use a changed cluster, but are outside the prefixes of the request's token.
func comparisons(c *operation.Call, all []rollout.Comparison) []rollout.Comparison {
	return xslices.Without(all, func(row rollout.Comparison) bool {
		return !operation.IsFreeKey(row.Subject) && c.Covers(row.Subject) != nil
	})
}

// noRollout returns the error for a rollout that is not running. If id is empty, it names the last outcome.
func noRollout(c *operation.Call, view kv.View, kind rollout.Kind, id string) error {
	none := "no change waits for a confirmation"
	if kind == rollout.Canary {
		none = "no canary is running"
	}
	for _, o := range outcomes(c, view, kind) {
		switch id {
		case "":
			return operation.CodeNotFound.Errorf("%s; the last one ended at %s: %s", none, o.At.Format(time.RFC3339), o.Reason)
		case o.ID:
			return operation.CodeNotFound.Errorf("%s has ended at %s: %s", id, o.At.Format(time.RFC3339), o.Reason)
		}
	}
	if id != "" {
		return operation.CodeNotFound.Errorf("id %.80q: is unknown", id)
	}
	return operation.CodeNotFound.Errorf("%s", none)
}

// Rollout is a running canary, or a change that waits for its confirmation.
type Rollout struct {
	ID       string    `json:"id" doc:"its id, which its outcome will have"`
	Rev      string    `json:"rev" doc:"the revision that started it"`
	By       string    `json:"by" doc:"who started it"`
	Message  string    `json:"message,omitempty" doc:"the message of that revision"`
	Deadline time.Time `json:"deadline" doc:"when it is aborted or reverted, unless it has ended"`
	Keys     []kv.Key  `json:"keys" doc:"the keys of the canary, or those that would be reverted"`

	Nodes    []rollout.Node `json:"nodes,omitempty" doc:"the nodes that serve the canary"`
	Baseline []rollout.Node `json:"baseline,omitempty" doc:"the nodes that they are compared with"`
	Manual   bool           `json:"manual,omitempty" doc:"the figures neither promote nor abort the canary"`
	PeriodMs int64          `json:"periodMs,omitempty" doc:"how long the canary is measured before it is promoted automatically"`

	AppliesAt time.Time `json:"appliesAt,omitzero" doc:"with canary=100%: when the nodes begin to serve it; their requests until then are the baseline"`
	Waiting   bool      `json:"waiting,omitempty" doc:"in the response to GET /v1/canary: appliesAt is still to come"`

	MeasuredMs  int64                `json:"measuredMs,omitempty" doc:"how long the current leader has measured; absent while the nodes warm up"`
	Comparisons []rollout.Comparison `json:"comparisons,omitempty" doc:"the first 20 of the leader's figures, the worst first"`
	Problem     string               `json:"problem,omitempty" doc:"why the leader's figures are not available"`

	Outcome *rollout.Outcome `json:"outcome,omitempty" doc:"only in the output of a command that has waited for the verdict"`
}

// RolloutStatus is the response to GET /v1/canary and GET /v1/unconfirmed.
type RolloutStatus struct {
	Rev      string             `json:"rev" doc:"the revision of the store of the node that answers"`
	Running  *Rollout           `json:"running,omitempty" doc:"absent if there is none"`
	Hidden   bool               `json:"hidden,omitempty" doc:"there is one, but the prefixes of the token don't cover its keys"`
	Outcomes []rollout.Outcome  `json:"outcomes" doc:"how the last ones have ended, the newest first"`
	Applied  *operation.Applied `json:"applied,omitempty" doc:"with the parameter wait: the nodes that serve rev"`
}

// RolloutEnded is the response to a promotion, an abort or a confirmation.
type RolloutEnded struct {
	ID      string            `json:"id" doc:"the id of the canary or the change"`
	Rev     string            `json:"rev" doc:"the revision that ended it"`
	Keys    []kv.Key          `json:"keys" doc:"its keys"`
	Applied operation.Applied `json:"applied" doc:"the nodes that serve that revision"`
	DryRun  bool              `json:"dryRun" doc:"nothing was written"`
	Notices []spec.Fault      `json:"notices" doc:"remarks on the values"`
}

// The endpoints of this feature.
var (
	ShowCanary      = operation.Get("showCanary", "/v1/canary", apitoken.RoleRead, operation.KeysInBody)
	PromoteCanary   = operation.Post("promoteCanary", "/v1/canary/promote", apitoken.RoleWrite, operation.KeysInBody).FromEdges()
	AbortCanary     = operation.Post("abortCanary", "/v1/canary/abort", apitoken.RoleWrite, operation.KeysInBody).FromEdges()
	ShowUnconfirmed = operation.Get("showUnconfirmed", "/v1/unconfirmed", apitoken.RoleRead, operation.KeysInBody)
	Confirm         = operation.Post("confirm", "/v1/confirm", apitoken.RoleWrite, operation.KeysInBody).FromEdges()
)

// Operations returns the operations of the API. d may be nil.
func Operations(d *Decider) []operation.Operation {
	show := func(e operation.Endpoint, kind rollout.Kind, summary string) operation.Operation {
		return operation.Operation{
			Endpoint: e, Serve: func(c *operation.Call) error { return showRollout(c, d, kind) },
			Summary:   summary,
			Text:      "A token with prefixes sees it only if they cover all its keys.",
			Params:    []operation.Param{operation.ConsistencyParam, operation.AtLeastParam, operation.TimeoutParam, {Name: "wait", Text: "local, 50% or all: respond once these nodes serve the revision of the status"}},
			Responses: []operation.Response{{Status: 200, Text: "the status", Document: RolloutStatus{}}, operation.BadRequest, operation.NoQuorum, operation.Behind},
		}
	}
	end := func(e operation.Endpoint, kind rollout.Kind, summary string, txn func(r *rollout.Rollout, message string) kv.Txn) operation.Operation {
		return operation.Operation{
			Endpoint: e, Serve: func(c *operation.Call) error { return endRollout(c, kind, txn) },
			Summary:   summary,
			Text:      "The prefixes of a token must cover all its keys.",
			Params:    append(operation.WriteParams(), operation.Param{Name: "id", Text: "write nothing unless it has this id"}),
			Body:      &operation.Body{Types: []string{operation.TypeJSON}, Document: operation.Nothing{}, Limit: operation.MaxSmallBody},
			Responses: operation.WriteResponses(RolloutEnded{}, operation.Response{Status: 404, Text: "not_found: there is none, or it has ended; detail says how", Document: operation.Problem{}}),
		}
	}
	byHand := func(txn func(*rollout.Rollout, string) kv.Txn) func(*rollout.Rollout, string) kv.Txn {
		return func(r *rollout.Rollout, message string) kv.Txn { return txn(r, cmp.Or(message, "by hand")) }
	}
	return []operation.Operation{
		show(ShowCanary, rollout.Canary, "The running canary with the figures of both groups of nodes"),
		end(PromoteCanary, rollout.Canary, "Write the values of the canary for all nodes", byHand(Promotion)),
		end(AbortCanary, rollout.Canary, "Discard the values of the canary", byHand(AbortTxn)),
		show(ShowUnconfirmed, rollout.Unconfirmed, "The change that waits for its confirmation"),
		end(Confirm, rollout.Unconfirmed, "Keep the change that was written with confirmWithin", Confirmation),
	}
}

// progressTimeout limits the call to the leader, so that the status is still shown while there is none.
const progressTimeout = 2 * time.Second

func showRollout(c *operation.Call, d *Decider, kind rollout.Kind) error {
	view, err := c.Node.RequestedView(c)
	if err != nil {
		return err
	}
	status := RolloutStatus{Rev: view.Rev().String(), Outcomes: outcomes(c, view, kind)}
	r := kind.Read(view)
	status.Hidden = r != nil && c.CoversKeys(r.Keys()) != nil
	if r != nil && !status.Hidden {
		status.Running = Describe(r)
		status.Running.Waiting = c.Node.Now().Before(status.Running.AppliesAt)
		if kind == rollout.Canary && d != nil {
			ctx, cancel := context.WithTimeout(c.R.Context(), progressTimeout)
			defer cancel()
			p, err := d.Progress(ctx, r.ID)
			status.Running.MeasuredMs, status.Running.Comparisons = p.Measured.Milliseconds(), comparisons(c, p.Comparisons)
			if err != nil {
				status.Running.Problem = err.Error()
			}
		}
	}
	if _, waits := c.Query["wait"]; waits {
		share, err := c.Share()
		if err != nil {
			return err
		}
		status.Applied = new(c.Node.Await(c, view.Rev(), share))
	}
	c.Answer(http.StatusOK, status)
	return nil
}

// Describe returns the document of a stored rollout.
func Describe(r *rollout.Rollout) *Rollout {
	by, _ := kv.AuthorOf(r.Start.By)
	described := &Rollout{
		ID: r.ID, Rev: r.Start.ModRev.String(), By: by, Message: r.Start.Message, Deadline: r.Deadline, Keys: r.Keys(),
		Nodes: r.Nodes, Baseline: r.Baseline, Manual: r.Manual, PeriodMs: r.Limits.Period.Milliseconds(),
	}
	if r.Lead > 0 {
		described.AppliesAt = r.LeadEnd(r.Deadline)
	}
	return described
}

func endRollout(c *operation.Call, kind rollout.Kind, txn func(*rollout.Rollout, string) kv.Txn) error {
	if err := cmp.Or(c.Optional(&operation.Nothing{}), operation.CheckMessage(c.Query["message"])); err != nil {
		return err
	}
	if err := c.Node.CatchUp(c); err != nil {
		return err
	}
	view := c.Node.View()
	r := kind.Read(view)
	if id := c.Query["id"]; r == nil || id != "" && id != r.ID {
		return noRollout(c, view, kind, id)
	}
	if err := c.CoversKeys(r.Keys()); err != nil {
		return err
	}
	w, err := c.Node.Write(c, txn(r, c.Query["message"]))
	if err != nil {
		return err
	}
	if !w.Result.Succeeded {
		_ = c.Node.CatchUp(c) // without it, the error only lacks the outcome
		return noRollout(c, c.Node.View(), kind, r.ID)
	}
	c.Answer(w.Status(), RolloutEnded{ID: r.ID, Rev: w.Result.Rev.String(), Keys: r.Keys(), Applied: w.Applied, DryRun: w.DryRun, Notices: operation.JoinFaults(w.Notices)})
	return nil
}
