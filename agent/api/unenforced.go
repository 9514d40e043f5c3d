package api

import (
	"grapevine/gateway"
	"grapevine/gateway/spec"
	"grapevine/kv"
)

// unenforced returns a notice for each restriction that a transaction has ended. before is this node's view before it.
func (a *API) unenforced(before kv.View, t kv.Txn, result kv.Result) (notices []spec.Fault) {
	written := map[kv.Key][]byte{}
	for _, op := range branchOf(t, result) {
		written[op.Key] = op.Value
	}
	var table *gateway.Table
	if a.Gateway != nil {
		table = a.Gateway.Table()
	}
	for _, key := range result.Changed {
		old, _ := before.Get(key)
		notices = append(notices, table.Unenforced(string(key), old.Value, written[key])...)
	}
	return notices
}

// branchOf returns the operations that a transaction has executed.
func branchOf(t kv.Txn, result kv.Result) []kv.Op {
	if result.Succeeded {
		return t.Then
	}
	return t.Else
}
