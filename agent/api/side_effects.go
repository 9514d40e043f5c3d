package api

import (
	"slices"
	"strings"

	"grapevine/gateway/spec"
	"grapevine/internal/feature/block"
	"grapevine/internal/operation"
	"grapevine/kv"
)

// sideEffects returns the notices about tenants that the write moves to a shared cluster, routes that lose their
// tenant, quotas, plans and blocks.
func (v writeReview) sideEffects(c *operation.Call) []spec.Fault {
	notices := slices.Concat(v.Table.NewlyShared(v.before, v.after), v.Table.NewlyClosed(v.before, v.after), v.Table.QuotaNotices(v.before, v.after))
	if slices.ContainsFunc(v.ops, deletesAll) && hasBlocks(v.before) {
		notices = append(notices, spec.Fault{Key: strings.TrimSuffix(block.Prefix, "/"), Problem: "all blocks end too, and no rollback restores them: use agent block add"})
	}
	notices = slices.DeleteFunc(notices, func(f spec.Fault) bool { return c.Covers(f.Key) != nil })
	return notices[:min(len(notices), operation.MaxFindings)]
}

func deletesAll(op kv.Op) bool { return op.Prefix != "" && kv.Under(op.Prefix, block.Prefix) }
