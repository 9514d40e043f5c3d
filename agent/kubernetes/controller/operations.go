package controller

import (
	"slices"

	"grapevine/agent/apitoken"
	"grapevine/agent/operation"
	"grapevine/agent/restore"
	"grapevine/gateway/spec"
	"grapevine/kv"
)

// DeleteGenerated is the endpoint of this feature.
var DeleteGenerated = operation.Delete("deleteGenerated", "/v1/generated", apitoken.RoleWrite, operation.AllKeys)

// Operations returns the operations of the API. restored is the document of Node.Restore.
func Operations(restored any) []operation.Operation {
	return []operation.Operation{{
		Endpoint: DeleteGenerated, Serve: deleteGenerated,
		Summary:   "Delete the keys that the Kubernetes controller has generated",
		Text:      "Deletes all keys that have the field managedBy. No live node may run with --kubernetes-controller. A dry run lists the keys.",
		Params:    append(operation.WriteParams(), operation.Param{Name: "base", Text: "write nothing if a key was changed after this revision"}),
		Responses: operation.WriteResponses(restored, operation.Overtaken, operation.Response{Status: 409, Text: "refused: a live node runs the controller", Document: operation.Problem{}}),
	}}
}

func deleteGenerated(c *operation.Call) error {
	c.DeletesGenerated = true
	return c.Node.Restore(c, "generated keys deleted", "agent config delete --generated", deletions)
}

func deletions(current kv.View) (changes []restore.Change, err error) {
	for entry := range current.Under(spec.ControllerStates) {
		if entry.Own != nil && !entry.Own.Orphaned {
			return nil, operation.CodeRefused.Errorf("node %s runs the Kubernetes controller, which would write the keys again; restart all nodes without --kubernetes-controller first", entry.Own.Owner)
		}
	}
	for entry := range current.Under("gateway") {
		if spec.ManagerOf(string(entry.Key), entry.Value) != "" || entry.Key == spec.ControllerKey {
			changes = append(changes, restore.Change{Key: entry.Key, Before: &entry})
		}
	}
	return changes, nil
}

// CheckGenerated returns an error if either branch of a transaction changes a generated key, or makes a key look like one.
// If the controller writes the key in the meantime, it repairs it afterwards.
func CheckGenerated(c *operation.Call, t kv.Txn) error {
	if c.DeletesGenerated {
		return nil
	}
	view := c.Node.View()
	for _, op := range slices.Concat(t.Then, t.Else) {
		if err := changesGenerated(view, op); err != nil {
			return err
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
		return spec.Faults{SetsManagedBy(string(op.Key), owner)}
	}
	return nil
}

// SetsManagedBy returns the fault of a value that somebody else has marked as generated.
func SetsManagedBy(key, owner string) spec.Fault {
	return spec.Fault{Key: key, Field: "managedBy", Value: owner[:min(len(owner), 400)], Problem: "only the Kubernetes controller sets this field; remove it"}
}
