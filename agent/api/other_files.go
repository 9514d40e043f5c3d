package api

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"grapevine/agent/operation"
	"grapevine/agent/review"
	"grapevine/gateway/analysis"
	"grapevine/gateway/spec"
	"grapevine/internal/base/finding"
	"grapevine/kv"
)

// reviewElsewhere has a write reviewed by the nodes whose configuration files differ from this node's. It returns their reports
// for the transaction's branch Then under true, and for Else under false.
func (a *API) reviewElsewhere(c *operation.Call, view kv.View, t kv.Txn) map[bool][]review.Report {
	if a.OtherFiles == nil || coversAll(c, t) != nil { // checkScope refuses it
		return nil
	}
	then := a.OtherFiles.Review(c.R.Context(), view, t.Then, c.Scope())
	reports := map[bool][]review.Report{true: then, false: then}
	same := func(a, b kv.Op) bool { return a.Key == b.Key && a.Prefix == b.Prefix && bytes.Equal(a.Value, b.Value) }
	if !slices.EqualFunc(t.Then, t.Else, same) {
		reports[false] = a.OtherFiles.Review(c.R.Context(), view, t.Else, c.Scope())
	}
	return reports
}

// checkOtherFiles returns an error if the request's token is limited to some keys, and its write would affect a route in the
// files of other nodes. It also returns one if these nodes could not be asked.
func checkOtherFiles(c *operation.Call, reports map[bool][]review.Report) error {
	if len(c.Prefixes()) == 0 {
		return nil
	}
	for _, r := range slices.Concat(reports[true], reports[false]) {
		switch {
		case len(r.OwnershipViolations) > 0:
			return refusal(c, r.OwnershipViolations[0], r.Nodes)
		case r.Err != nil && !r.NoFiles && !errors.Is(r.Err, review.ErrTooManyFiles): // that would refuse all its writes for good
			return operation.CodeRefused.Errorf("the write of a token with prefixes must be compared with the files of %s: %v; try again later", r.Nodes, r.Err)
		}
	}
	return nil
}

// foundElsewhere returns the warnings and strict findings in the reports of other nodes, except those that are also in own, this
// node's report. A node without a gateway has no review of its own, so it takes all their findings.
func (a *API) foundElsewhere(reports []review.Report, own analysis.Report) (found analysis.Report) {
	known := map[string]bool{}
	for _, f := range own {
		known[f.Keys[0]+f.Text] = true
	}
	for _, r := range reports {
		if r.Err != nil {
			problem := fmt.Sprintf("not compared with the files of %s, whose restrictions it may lift: %v", r.Nodes, r.Err)
			found = append(found, analysis.Of(analysis.NotReviewed, spec.Fault{Problem: problem})...)
		}
		for _, f := range r.Findings {
			if known[f.Keys[0]+f.Text] || (f.Severity == finding.Info && !analysis.IsStrict(f.Code) && a.Gateway != nil) {
				continue
			}
			if !r.NoFiles {
				f.Text += fmt.Sprintf(" (on %s, whose files differ from those of this node)", r.Nodes)
			}
			found = append(found, analysis.NewResult(f, spec.Fault{Key: f.Keys[0], Problem: f.Text}))
		}
	}
	return found
}
