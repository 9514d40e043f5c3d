package api

import (
	"slices"

	"grapevine/gateway/spec"
	"grapevine/internal/feature/review"
	"grapevine/internal/operation"
	"grapevine/kv"
)

// opened returns the notices about what a write opens in any state. n and before are from before the write, and result
// includes the keys of rollouts.
func (a *API) opened(c *operation.Call, n review.Node, before kv.View, t kv.Txn, result kv.Result) (notices []spec.Fault) {
	v := writeReview{Node: n, before: before, ops: operation.BranchOf(t, result), changed: result.Changed}
	if !slices.ContainsFunc(v.ops, isForGateways) {
		return nil
	}
	v.after, _ = review.After(before, v.ops) // the leader has accepted these operations
	return slices.Concat(v.published(c), v.pendingNotices(c), v.backendsOfNewListeners(c))
}

func isForGateways(op kv.Op) bool { return kv.Under("gateway", op.Key+kv.Key(op.Prefix)) }

// unenforced returns a notice for each restriction that a transaction has ended. before is this node's view before it.
func (a *API) unenforced(before kv.View, t kv.Txn, result kv.Result) (notices []spec.Fault) {
	written := map[kv.Key][]byte{}
	for _, op := range operation.BranchOf(t, result) {
		written[op.Key] = op.Value
	}
	table := a.table()
	for _, key := range result.Changed {
		old, _ := before.Get(key)
		notices = append(notices, table.Unenforced(string(key), old.Value, written[key])...)
	}
	return notices
}
