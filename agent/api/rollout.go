package api

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"time"

	"grapevine/agent/access"
	"grapevine/gateway/spec"
	"grapevine/internal/feature/rollout"
	"grapevine/internal/feature/rollout/rolloutservice"
	"grapevine/kv"
)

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

	MeasuredMs  int64                `json:"measuredMs,omitempty" doc:"how long the current leader has measured; absent while the nodes warm up"`
	Comparisons []rollout.Comparison `json:"comparisons,omitempty" doc:"the first 20 of the leader's figures, the worst first"`
	Problem     string               `json:"problem,omitempty" doc:"why the leader's figures are not available"`

	Outcome *rollout.Outcome `json:"outcome,omitempty" doc:"only in the output of a command that has waited for the verdict"`
}

// RolloutStatus is the response to GET /v1/canary and GET /v1/unconfirmed.
type RolloutStatus struct {
	Rev      string            `json:"rev" doc:"the revision of the store of the node that answers"`
	Running  *Rollout          `json:"running,omitempty" doc:"absent if there is none"`
	Hidden   bool              `json:"hidden,omitempty" doc:"there is one, but the prefixes of the token don't cover its keys"`
	Outcomes []rollout.Outcome `json:"outcomes" doc:"how the last ones have ended, the newest first"`
	Applied  *Applied          `json:"applied,omitempty" doc:"with the parameter wait: the nodes that serve rev"`
}

// RolloutEnded is the response to a promotion, an abort or a confirmation.
type RolloutEnded struct {
	ID      string       `json:"id" doc:"the id of the canary or the change"`
	Rev     string       `json:"rev" doc:"the revision that ended it"`
	Keys    []kv.Key     `json:"keys" doc:"its keys"`
	Applied Applied      `json:"applied" doc:"the nodes that serve that revision"`
	DryRun  bool         `json:"dryRun" doc:"nothing was written"`
	Notices []spec.Fault `json:"notices" doc:"remarks on the values"`
}

// rolloutOperations returns the operations of the API. d may be nil.
func rolloutOperations(d *rolloutservice.Decider) []operation {
	show := func(name, path string, kind rollout.Kind, summary string) operation {
		return operation{
			name: name, method: http.MethodGet, path: path, serve: func(c *call) error { return showRollout(c, d, kind) },
			role: access.RoleRead, scope: keysInBody, summary: summary,
			text:    "A token with prefixes sees it only if they cover all its keys.",
			params:  []param{consistencyParam, atLeastParam, timeoutParam, {name: "wait", text: "local, 50% or all: respond once these nodes serve the revision of the status"}},
			answers: []answer{{status: 200, text: "the status", document: RolloutStatus{}}, badRequest, noQuorum, behind},
		}
	}
	end := func(name, path string, kind rollout.Kind, summary string, txn func(r *rollout.Rollout, message string) kv.Txn) operation {
		return operation{
			name: name, method: http.MethodPost, path: path, serve: func(c *call) error { return endRollout(c, kind, txn) },
			role: access.RoleWrite, scope: keysInBody, summary: summary,
			text:    "The prefixes of a token must cover all its keys.",
			params:  append(writeParams(), param{name: "id", text: "write nothing unless it has this id"}),
			body:    &body{types: []string{typeJSON}, document: Nothing{}, limit: maxSmallBody},
			answers: writeAnswers(RolloutEnded{}, answer{status: 404, text: "not_found: there is none, or it has ended; detail says how", document: Problem{}}),
		}
	}
	byHand := func(txn func(*rollout.Rollout, string) kv.Txn) func(*rollout.Rollout, string) kv.Txn {
		return func(r *rollout.Rollout, message string) kv.Txn { return txn(r, cmp.Or(message, "by hand")) }
	}
	return []operation{
		show("showCanary", "/v1/canary", rollout.Canary, "The running canary with the figures of both groups of nodes"),
		end("promoteCanary", "/v1/canary/promote", rollout.Canary, "Write the values of the canary for all nodes", byHand(rolloutservice.Promotion)),
		end("abortCanary", "/v1/canary/abort", rollout.Canary, "Discard the values of the canary", byHand(rolloutservice.Abortion)),
		show("showUnconfirmed", "/v1/unconfirmed", rollout.Unconfirmed, "The change that waits for its confirmation"),
		end("confirm", "/v1/confirm", rollout.Unconfirmed, "Keep the change that was written with confirmWithin", rolloutservice.Confirmation),
	}
}

// progressTimeout limits the call to the leader, so that the status is still shown while there is none.
const progressTimeout = 2 * time.Second

func showRollout(c *call, d *rolloutservice.Decider, kind rollout.Kind) error {
	view, err := c.node.requestedView(c)
	if err != nil {
		return err
	}
	status := RolloutStatus{Rev: view.Rev().String(), Outcomes: c.outcomes(view, kind)}
	r := kind.Read(view)
	status.Hidden = r != nil && c.coversKeys(r.Keys()) != nil
	if r != nil && !status.Hidden {
		status.Running = describeRollout(r)
		if kind == rollout.Canary && d != nil {
			ctx, cancel := context.WithTimeout(c.r.Context(), progressTimeout)
			defer cancel()
			p, err := d.Progress(ctx, r.ID)
			status.Running.MeasuredMs, status.Running.Comparisons = p.Measured.Milliseconds(), c.comparisons(p.Comparisons)
			if err != nil {
				status.Running.Problem = err.Error()
			}
		}
	}
	if _, waits := c.query["wait"]; waits {
		share, err := c.share()
		if err != nil {
			return err
		}
		status.Applied = new(c.node.await(c, view.Rev(), share))
	}
	c.answer(http.StatusOK, status)
	return nil
}

// describeRollout returns the document of a stored rollout.
func describeRollout(r *rollout.Rollout) *Rollout {
	by, _ := kv.AuthorOf(r.Start.By)
	return &Rollout{
		ID: r.ID, Rev: r.Start.ModRev.String(), By: by, Message: r.Start.Message, Deadline: r.Deadline, Keys: r.Keys(),
		Nodes: r.Nodes, Baseline: r.Baseline, Manual: r.Manual, PeriodMs: r.Limits.Period.Milliseconds(),
	}
}

// outcomes returns the outcomes of a kind that the request may see. The result is never nil.
func (c *call) outcomes(view kv.View, kind rollout.Kind) []rollout.Outcome {
	shown := []rollout.Outcome{}
	for _, o := range rollout.Outcomes(view) {
		if o.OfCanary() == (kind == rollout.Canary) && c.coversKeys(o.Keys) == nil {
			o.Comparisons = c.comparisons(o.Comparisons)
			shown = append(shown, o)
		}
	}
	return shown
}

// comparisons leaves out the routes that use a changed cluster, but are outside the prefixes of the request's token.
func (c *call) comparisons(all []rollout.Comparison) []rollout.Comparison {
	return slices.DeleteFunc(slices.Clone(all), func(row rollout.Comparison) bool {
		return !isFreeKey(row.Subject) && c.covers(row.Subject) != nil
	})
}

func (c *call) coversKeys(keys []kv.Key) error {
	for _, key := range keys {
		if err := c.covers(string(key)); err != nil {
			return err
		}
	}
	return nil
}

func endRollout(c *call, kind rollout.Kind, txn func(*rollout.Rollout, string) kv.Txn) error {
	if err := cmp.Or(c.optional(&Nothing{}), checkMessage(c.query["message"])); err != nil {
		return err
	}
	if err := c.node.catchUp(c); err != nil {
		return err
	}
	view := c.node.view()
	r := kind.Read(view)
	if id := c.query["id"]; r == nil || id != "" && id != r.ID {
		return c.noRollout(view, kind, id)
	}
	if err := c.coversKeys(r.Keys()); err != nil {
		return err
	}
	w, err := c.node.write(c, txn(r, c.query["message"]))
	if err != nil {
		return err
	}
	if !w.result.Succeeded {
		_ = c.node.catchUp(c) // without it, the error only lacks the outcome
		return c.noRollout(c.node.view(), kind, r.ID)
	}
	c.answer(w.status(), RolloutEnded{ID: r.ID, Rev: w.result.Rev.String(), Keys: r.Keys(), Applied: w.applied, DryRun: w.dryRun, Notices: join(w.notices)})
	return nil
}

// noRollout returns the error for a rollout that is not running. If id is empty, it names the last outcome.
func (c *call) noRollout(view kv.View, kind rollout.Kind, id string) error {
	none := "no change waits for a confirmation"
	if kind == rollout.Canary {
		none = "no canary is running"
	}
	for _, o := range c.outcomes(view, kind) {
		switch id {
		case "":
			return codeNotFound.errorf("%s; the last one ended at %s: %s", none, o.At.Format(time.RFC3339), o.Reason)
		case o.ID:
			return codeNotFound.errorf("%s has ended at %s: %s", id, o.At.Format(time.RFC3339), o.Reason)
		}
	}
	if id != "" {
		return codeNotFound.errorf("id %.80q: is unknown", id)
	}
	return codeNotFound.errorf("%s", none)
}
