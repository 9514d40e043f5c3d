package api

import (
	"slices"
	"strings"

	"grapevine/agent/operation"
	"grapevine/agent/review"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/kv"
)

// This file has the parts of a write that concern the settings for a service, which are routes without a path.

// confinedValue returns the value that is stored if the request writes value to key. See plan.Writer.Confine.
func confinedValue(c *operation.Call, key kv.Key, value []byte) []byte {
	return review.WriterOf(c.Scope()).Confine(string(key), value)
}

// confinedOps returns ops with the values that confinedValue returns.
func confinedOps(c *operation.Call, ops []kv.Op) []kv.Op {
	ops = slices.Clone(ops)
	for i, op := range ops {
		if op.Kind == kv.OpPut {
			ops[i].Value = confinedValue(c, op.Key, op.Value)
		}
	}
	return ops
}

// waitingSettings returns a notice for each of the first settings in ops whose service this node doesn't know.
func (a *API) waitingSettings(view kv.View, ops []kv.Op) (notices []spec.Fault) {
	for _, op := range ops {
		id, isRoute := strings.CutPrefix(string(op.Key), plan.RoutePrefix)
		if !isRoute || op.Kind != kv.OpPut || !spec.IsSettings(string(op.Key), op.Value) || !isEmpty(view.Under(plan.InstancePrefix+id+"/")) {
			continue
		}
		if t := a.table(); t == nil || !t.Plan().KnowsService(id) {
			notices = append(notices, spec.Fault{Key: string(op.Key), Problem: plan.WaitsFor(id) + "; if you meant another route, check the spelling"})
		}
		if len(notices) == operation.MaxFindings {
			break
		}
	}
	return notices
}
