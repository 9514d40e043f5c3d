package api

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"grapevine/gateway/spec"
	"grapevine/internal/feature/review"
	"grapevine/internal/operation"
	"grapevine/kv"
)

// reviewElsewhere asks the nodes with other files about both branches of a write. It returns an error if the request's token
// may not write it together with their files.
func (a *API) reviewElsewhere(c *operation.Call, view kv.View, t kv.Txn) (reports []review.Report, err error) {
	if a.OtherFiles == nil || coversAll(c, t) != nil { // propose refuses it
		return nil, nil
	}
	reports = a.OtherFiles.Review(c.R.Context(), view, t.Then, c.Scope())
	same := func(a, b kv.Op) bool { return a.Key == b.Key && a.Prefix == b.Prefix && bytes.Equal(a.Value, b.Value) }
	if !slices.EqualFunc(t.Then, t.Else, same) {
		reports = append(reports, a.OtherFiles.Review(c.R.Context(), view, t.Else, c.Scope())...)
	}
	if len(c.Prefixes()) == 0 {
		return reports, nil
	}
	for _, r := range reports {
		switch {
		case len(r.Intrusions) > 0:
			return nil, refusal(c, r.Intrusions[0], r.Nodes)
		case r.Err != nil && !errors.Is(r.Err, review.ErrTooManyFiles): // that would refuse all its writes for good
			return nil, operation.CodeRefused.Errorf("the write of a token with prefixes must be compared with the files of %s: %v; try again later", r.Nodes, r.Err)
		}
	}
	return reports, nil
}

// openedElsewhere returns the notices of other nodes about the changed keys, except those that this node has too.
func openedElsewhere(c *operation.Call, reports []review.Report, changed []kv.Key, own []spec.Fault) (notices []spec.Fault) {
	if len(changed) == 0 {
		return nil
	}
	for _, r := range reports {
		if r.Err != nil {
			notices = append(notices, spec.Fault{Problem: fmt.Sprintf("not compared with the files of %s, whose restrictions it may lift: %v", r.Nodes, r.Err)})
		}
		opened := slices.DeleteFunc(r.Opened, func(f spec.Fault) bool { return !slices.Contains(changed, kv.Key(f.Key)) })
		for _, f := range slices.Concat(opened, r.Bypasses) {
			isOwn := slices.ContainsFunc(own, func(o spec.Fault) bool { return o.Key == f.Key && o.Field == f.Field && o.Problem == f.Problem })
			if !isOwn && c.Covers(f.Key) == nil {
				f.Problem += fmt.Sprintf(" (on %s, whose files differ from those of this node)", r.Nodes)
				notices = append(notices, f)
			}
		}
	}
	return notices[:min(len(notices), operation.MaxFindings)]
}
