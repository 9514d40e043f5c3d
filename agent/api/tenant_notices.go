package api

import (
	"slices"

	"grapevine/gateway/spec"
	"grapevine/internal/operation"
)

// newlyShared returns a notice for each route on which the write moves a tenant from its own cluster to a shared one.
func (v writeReview) newlyShared(c *operation.Call) []spec.Fault {
	notices := v.Table.NewlyShared(v.before, v.after)
	notices = slices.DeleteFunc(notices, func(f spec.Fault) bool { return c.Covers(f.Key) != nil })
	return notices[:min(len(notices), operation.MaxFindings)]
}
