package api

import (
	"grapevine/agent/restore"
	"grapevine/gateway/spec"
	"grapevine/internal/operation"
	"grapevine/internal/operation/endpoint"
	"grapevine/kv"
)

func generatedOperations(a *API) []operation.Operation {
	return []operation.Operation{{
		Endpoint: endpoint.DeleteGenerated, Serve: a.deleteGenerated,
		Summary:   "Delete the keys that the Kubernetes controller has generated",
		Text:      "Deletes all keys that have the field managedBy. No live node may run with --kubernetes-controller. A dry run lists the keys.",
		Params:    append(operation.WriteParams(), operation.Param{Name: "base", Text: "write nothing if a key was changed after this revision"}),
		Responses: operation.WriteResponses(Restored{}, overtaken, operation.Response{Status: 409, Text: "refused: a live node runs the controller", Document: Problem{}}),
	}}
}

func (a *API) deleteGenerated(c *operation.Call) error {
	r, err := a.newRestoration(c)
	if err != nil {
		return err
	}
	for entry := range r.current.Under(spec.ControllerStates) {
		if entry.Own != nil && !entry.Own.Orphaned {
			return operation.CodeRefused.Errorf("node %s runs the Kubernetes controller, which would write the keys again; restart all nodes without --kubernetes-controller first", entry.Own.Owner)
		}
	}
	for entry := range r.current.Under("gateway") {
		if spec.ManagerOf(string(entry.Key), entry.Value) != "" || entry.Key == spec.ControllerKey {
			r.changes = append(r.changes, restore.Change{Key: entry.Key, Before: &entry})
		}
	}
	c.DeletesGenerated, r.txns = true, restore.Transactions(r.changes)
	return r.execute("generated keys deleted")
}

// checkGenerated returns an error if either branch of a transaction changes a generated key, or makes a key look like one.
// If the controller writes the key in the meantime, it repairs it afterwards.
func (a *API) checkGenerated(c *operation.Call, t kv.Txn) error {
	if c.DeletesGenerated {
		return nil
	}
	view := a.Store.View()
	for _, ops := range [][]kv.Op{t.Then, t.Else} {
		for _, op := range ops {
			if err := changesGenerated(view, op); err != nil {
				return err
			}
		}
	}
	return nil
}

func changesGenerated(view kv.View, op kv.Op) error {
	refuse := func(entry kv.Entry) error {
		owner := spec.ManagerOf(string(entry.Key), entry.Value)
		if owner == "" {
			return nil
		}
		return operation.CodeRefused.Errorf("key %q: is generated from %q; change or delete that resource in Kubernetes instead, "+
			"or switch the controller off and run agent config delete --generated", entry.Key, owner).About(string(entry.Key))
	}
	if op.Kind == kv.OpDeleteRange {
		for entry := range view.Under(op.Prefix) {
			if err := refuse(entry); err != nil {
				return err
			}
		}
		return nil
	}
	entry, _ := view.Get(op.Key)
	if err := refuse(entry); err != nil {
		return err
	}
	if owner := spec.ManagerOf(string(op.Key), op.Value); owner != "" {
		return spec.Faults{setsManagedBy(string(op.Key), owner)}
	}
	return nil
}

func setsManagedBy(key, owner string) spec.Fault {
	return spec.Fault{Key: key, Field: "managedBy", Value: owner[:min(len(owner), 400)], Problem: "only the Kubernetes controller sets this field; remove it"}
}
