package api

import (
	"context"

	"grapevine/agent/operation"
	"grapevine/agent/review"
	"grapevine/gateway/auth/block"
	"grapevine/gateway/plan"
	"grapevine/gateway/rollout"
	"grapevine/gateway/spec"
	"grapevine/kv"
)

// checkScope returns an error if a transaction reaches beyond the prefixes of the request's token. Every write and every
// dry run passes it. Both branches are checked, because only the leader knows which one applies.
func (a *API) checkScope(c *operation.Call, t kv.Txn) error {
	if len(c.Prefixes()) == 0 {
		return nil
	}
	if err := coversAll(c, t); err != nil {
		return err
	}
	current := a.Store.View()
	for _, ops := range [][]kv.Op{t.Then, t.Else} {
		candidate, err := review.After(current, ops)
		if err != nil {
			return err
		}
		if hasBlocks(current) && !hasBlocks(candidate) { // only a delete of the prefix gateway can do that
			return c.Limited("it can't delete the blocks below %s", block.Prefix)
		}
		if err := a.checkListenerBackends(c, candidate, ops); err != nil {
			return err
		}
		if err := a.checkOwnershipViolations(c, current, candidate, ops); err != nil {
			return err
		}
	}
	return nil
}

func hasBlocks(view kv.View) bool {
	return !isEmpty(view.Under(block.Prefix))
}

// checkUndo returns an error if the write of a token with prefixes would exempt other keys from an undo.
func (a *API) checkUndo(ctx context.Context, c *operation.Call, t kv.Txn) error {
	r := rollout.Unconfirmed.Read(a.Store.View())
	if r == nil || c.CoversKeys(r.Keys()) == nil {
		return nil
	}
	result, err := a.Log.DryRun(ctx, t)
	for _, key := range result.Changed {
		if changed, _ := rollout.Owns(key); kv.Under(string(r.Kind), key) && changed != "" && !c.Owns(string(changed)) {
			return c.Limited("this write would admit too much if the unconfirmed revision %d is reverted; repeat it when that has ended", r.Start.ModRev.Rev)
		}
	}
	return err
}

// reviewer has the live table. Call it before a write, because a table that is ahead of a view has to be planned again.
func (a *API) reviewer() review.Node {
	n := review.Of(nil)
	n.Table = a.table()
	n.ClientOf = a.Leases.ClientOf
	n.HasOlderNodes = a.Readable != nil && a.Readable(plan.RoutePrefix, spec.Newer{Level: spec.ProtectionLevel}) != nil
	if a.Gateway != nil {
		n.Find = a.Gateway.OwnershipViolations
	}
	return n
}
