package api

import (
	"slices"

	"grapevine/gateway/spec"
	"grapevine/internal/operation"
)

// sideEffects returns the notices about tenants that the write moves to a shared cluster, and about quotas and plans.
func (v writeReview) sideEffects(c *operation.Call) []spec.Fault {
	notices := slices.Concat(v.Table.NewlyShared(v.before, v.after), v.Table.QuotaNotices(v.before, v.after))
	notices = slices.DeleteFunc(notices, func(f spec.Fault) bool { return c.Covers(f.Key) != nil })
	return notices[:min(len(notices), operation.MaxFindings)]
}
