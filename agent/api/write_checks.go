package api

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"slices"

	"grapevine/agent/kubernetes/controller"
	"grapevine/agent/operation"
	"grapevine/agent/review"
	"grapevine/kv"
)

// proposal is a transaction on its way to the leader, with all that its checks need.
type proposal struct {
	txn    kv.Txn
	dryRun bool
	// authored is set if the client has written the values. A restoration or the end of a rollout only repeats earlier ones.
	authored bool
	// access is nil for a write that may open protected requests, such as a rollback.
	access *accessCheck
	// record has the comparisons and operations with which a restoration keeps its record. They are the node's own, so they are added
	// after the checks of the author's permissions.
	record kv.Txn
	// elsewhere has the reviews by the nodes whose static files differ from this node's. The key is the branch of the transaction:
	// true for Then, and false for Else.
	elsewhere map[bool][]review.Report
}

// propose checks a write and lets the leader execute it, or only validate it for a dry run. The checks run from top to
// bottom, and the first error ends the write.
func (a *API) propose(c *operation.Call, p proposal) (result kv.Result, err error) {
	bound := cmp.Or(c.Timeout, a.Bound+transferTime(p.txn))
	ctx, cancel := c.R.Context(), func() {}
	defer func() { cancel() }()
	var decision *accessDecision
	for _, step := range []func() error{
		// The token's prefixes come first, so that no later error in this list tells a team about the keys of others.
		func() error { return a.checkScope(c, p.txn) },
		func() error { return checkOtherFiles(c, p.elsewhere) },
		// Keys that nobody may write in this form: the keys of the Kubernetes controller, and unencrypted secrets.
		func() error { return controller.CheckGenerated(c, p.txn) },
		func() error { return checkSealed(p.txn) },
		// From here on, steps may ask the leader, so they follow the checks that this node can make alone.
		func() error {
			if !p.authored {
				return nil
			}
			return a.checkNewConsumers(c, p.txn)
		},
		// This also removes operations, which the later steps must not see.
		func() error { return a.guardRequirements(c, &p.txn, p.dryRun) },
		func() error {
			p.txn.Compare, p.txn.Then = slices.Concat(p.txn.Compare, p.record.Compare), slices.Concat(p.txn.Then, p.record.Then)
			return nil
		},
		// The remaining steps send the transaction itself to the leader, and share its time limit.
		func() error { ctx, cancel = context.WithTimeout(ctx, bound); return nil },
		func() error { return a.checkUndo(ctx, c, p.txn) },
		// The refusals that --accept lifts: opened requests, lost restrictions, bypassed maintenances, and a review that
		// has given up. They cost the most, and hold only while the keys that they have read stay the same.
		func() (err error) { decision, err = a.checkAccess(ctx, c, p); return err },
		// The leader checks what depends on the order of writes: references, sizes and feature levels. See cluster.Node.Check.
		func() (err error) { result, err = a.send(ctx, c, p, decision); return err },
	} {
		if err = step(); err != nil {
			break
		}
	}
	if failureOf(err) == nil && errors.Is(err, context.DeadlineExceeded) {
		// API.Log returns this error only for a write that it has not tried.
		err = operation.CodeTimeout.Errorf("the write was still queued after %s", bound)
	}
	return result, err
}

// send passes a write to the leader. decision is the result of checkAccess, and is nil if the write can open no protected requests.
//
// The leader doesn't know what the author has accepted, and so can't repeat checkAccess. Instead, it compares the keys on which the
// decision depends. If one of them differs, this node catches up and checks the write again.
func (a *API) send(ctx context.Context, c *operation.Call, p proposal, decision *accessDecision) (kv.Result, error) {
	for {
		execute := a.Log.Propose
		// The leader also validates a refused write, because its errors come first, and this node may be behind.
		if p.dryRun || (decision != nil && decision.refusal != nil) {
			execute = a.Log.DryRun
		}
		if decision == nil {
			return execute(ctx, p.txn)
		}
		result, err := execute(ctx, decision.pinned)
		switch {
		case err != nil:
			return result, err
		case result.Succeeded:
			result.Succeeded = decision.succeeds
			return result, decision.refusal
		}
		if err := a.awaitRevision(ctx, result.Rev); err != nil {
			return kv.Result{}, err
		}
		p.txn.ID = rand.Text() // the leader applies each transaction id only once
		if decision, err = a.checkAccess(ctx, c, p); err != nil {
			return kv.Result{}, err
		}
	}
}
