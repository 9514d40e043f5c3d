package api

import (
	"encoding/json"
	"errors"
	"maps"
	"slices"

	"grapevine/gateway/spec"
	"grapevine/internal/feature/kubernetes/controller"
	"grapevine/internal/feature/review"
	"grapevine/internal/operation"
	"grapevine/kv"
)

// validate checks values without writing them. Values without faults are then checked together, as a dry run on
// the current state.
func (a *API) validate(c *operation.Call) error {
	var doc Validation
	if err := c.Document(operation.MaxBatchBody, &doc); err != nil {
		return err
	}
	verdict := Verdict{Faults: []spec.Fault{}, Notices: []spec.Fault{}}
	trial := kv.Txn{ID: c.ID, By: c.By(), At: a.Now()}
	for _, name := range slices.Sorted(maps.Keys(doc.Values)) {
		if err := c.Covers(name); err != nil {
			return err
		}
		op, notices, err := a.checkValue(name, doc.Values[name])
		verdict.Notices = append(verdict.Notices, notices...)
		if err == nil {
			trial.Then = append(trial.Then, op)
			continue
		}
		faults, err := asFaults(name, err)
		if err != nil {
			return err
		}
		verdict.Faults = append(verdict.Faults, faults[:min(len(faults), operation.MaxBatchFaults-len(verdict.Faults))]...)
	}
	err := errors.Join(a.checkScope(c, trial), controller.CheckGenerated(c, trial))
	if err == nil {
		_, err = a.Log.Trial(c.R.Context(), trial)
	}
	faults, err := asFaults("", err)
	if err != nil {
		return err
	}
	if verdict.Faults = append(verdict.Faults, faults...); len(verdict.Faults) == 0 {
		reviewer, before := a.reviewer(), a.Store.View()
		after, _ := review.After(before, trial.Then) // the leader has accepted these operations
		report := reviewer.Effects(before, after, nil, c.Scope()).Visible(c.Owns)
		verdict.Notices, verdict.Findings = operation.JoinFaults(verdict.Notices, report.Notices()), report.Findings()
	}
	c.Answer(200, verdict)
	return nil
}

// review is a dry run for tokens that may only read. It has no comparisons and doesn't say which keys change, because both
// would let such a token test guesses of the values that are hidden from it.
func (a *API) review(c *operation.Call) error {
	var doc Proposal
	if err := c.Document(operation.MaxBatchBody, &doc); err != nil {
		return err
	}
	b := batch{seal: a.seal}
	t := kv.Txn{Then: b.ops("then", doc.Then)}
	if err := b.err(); err != nil {
		return err
	}
	c.Query["dryRun"] = "1"
	w, err := a.write(c, t)
	if err != nil {
		return err
	}
	c.Answer(200, Verdict{Faults: []spec.Fault{}, Notices: operation.JoinFaults(b.notices, w.Notices), Findings: w.findings})
	return nil
}

func (a *API) checkValue(name string, value json.RawMessage) (kv.Op, []spec.Fault, error) {
	key, err := writable(name)
	if err != nil {
		return kv.Op{}, nil, err
	}
	decoded, err := a.seal(decodeWire(name, value, ""))
	return kv.Put(key, decoded.JSON), decoded.Notices, err
}

// asFaults converts an error about the values to faults. Other errors are returned unchanged.
func asFaults(key string, err error) (spec.Faults, error) {
	var faults spec.Faults
	var upgrade *UpgradeError
	switch {
	case err == nil || errors.As(err, &faults):
		return faults, nil
	case errors.As(err, &upgrade):
		return upgrade.Faults, nil
	}
	switch f := failureOf(err); {
	case f == nil:
		return nil, err
	case f.Code == operation.CodeBadKey || f.Code == operation.CodeTooLarge:
		return spec.Faults{{Key: key, Problem: f.Detail}}, nil
	default:
		return nil, err
	}
}
