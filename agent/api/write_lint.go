package api

import (
	"fmt"
	"slices"

	"grapevine/gateway/spec"
	"grapevine/internal/operation"
	"grapevine/kv"
)

// lintWrite returns the findings of GET /v1/routes/lint for what ops touch. rev is their revision, or zero if they
// were only tried.
func (a *API) lintWrite(c *operation.Call, ops []kv.Op, changed []kv.Key, rev kv.Rev) []spec.Fault {
	if a.Gateway == nil || len(ops) == 0 {
		return nil
	}
	keys := slices.Clone(changed)
	for _, op := range ops {
		keys = append(keys, op.Key) // also if the key has this value already
	}
	slices.Sort(keys)
	table := a.Gateway.Table()
	if !rev.IsZero() && table.Rev().Compare(rev) >= 0 {
		ops = nil
	}
	found := table.LintWrite(slices.Compact(keys), ops)
	if len(c.Prefixes()) > 0 {
		found = slices.DeleteFunc(found, func(f spec.Fault) bool { return !c.Token.Covers(f.Key) })
	}
	if more := len(found) - operation.MaxFindings; more > 0 {
		found = append(found[:operation.MaxFindings], spec.Fault{Problem: fmt.Sprintf("%d or more further findings; after the write, agent routes lint lists all", more)})
	}
	return found
}
