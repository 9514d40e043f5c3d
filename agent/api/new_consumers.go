package api

import (
	"encoding/json"
	"slices"

	"grapevine/agent/operation"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
	"grapevine/kv"
)

// checkNewConsumers returns a fault for each consumer that a transaction creates without routes. Its key would also open every route
// that is protected later. A stored consumer may lack the field, and so may the copy of one that lacks it in this node's files.
func (a *API) checkNewConsumers(c *operation.Call, t kv.Txn) error {
	if !slices.ContainsFunc(slices.Concat(t.Then, t.Else), a.omitsRoutes) {
		return nil
	}
	if err := a.withTimeLimit(c, a.Cluster.Read); err != nil { // this node may not know yet that the consumer exists
		return err
	}
	view := a.Store.View()
	_, result, err := view.Resolve(t)
	if err != nil {
		return err
	}
	var faults spec.Faults
	for _, op := range operation.BranchOf(t, result) {
		_, stored := view.Get(op.Key)
		if !stored && a.omitsRoutes(op) {
			faults = append(faults, spec.Fault{Key: string(op.Key), Field: "routes", Problem: routesMissing})
		}
	}
	if faults == nil {
		return nil
	}
	return xslices.First(faults, operation.MaxBatchFaults)
}

const routesMissing = `is missing: a new consumer needs the ids of its routes, or "*" for all, also later ones`

// omitsRoutes reports whether an operation puts a consumer without routes that this node's files don't have in that form.
func (a *API) omitsRoutes(op kv.Op) bool {
	if op.Kind != kv.OpPut || !kv.Under(plan.ConsumerPrefix, op.Key) {
		return false
	}
	var written spec.Consumer
	if json.Unmarshal(op.Value, &written) == nil && len(written.Routes) > 0 {
		return false
	}
	if a.Gateway == nil {
		return true
	}
	inFiles := a.Gateway.Table().FileConsumer(plan.IDOf(string(op.Key)))
	return inFiles == nil || len(inFiles.Routes) > 0
}
