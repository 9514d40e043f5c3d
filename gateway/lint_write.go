package gateway

import (
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/internal/feature/effects"
	"grapevine/kv"
)

// changeOfKeys returns the change from a store without the keys.
func (t *Table) changeOfKeys(keys []kv.Key, pending []kv.Op) effects.Change {
	var deletes, puts []kv.Op
	for _, key := range keys {
		if entry, there := t.plan.View.Get(key); there {
			deletes = append(deletes, kv.Delete(key))
			puts = append(puts, kv.Put(key, entry.Value))
		}
	}
	without := t.with(deletes)
	return without.with(append(puts, pending...)).ChangeSince(without)
}

// Bypasses returns the open routes that bypass restricted ones because of the keys of a write, without positions in files.
// pending are the operations of the write if the table doesn't have them yet. t is nil on a node without a gateway, and the
// result is then empty.
func (t *Table) Bypasses(keys []kv.Key, pending []kv.Op) []spec.Fault {
	if t == nil {
		return nil
	}
	found := effects.Review(t.changeOfKeys(keys, pending), effects.RestrictionBypassed).Faults()
	for i, f := range found {
		found[i] = spec.Fault{Key: f.Key, Problem: f.Problem}
	}
	return found
}

// with returns a table that has the plan and the rules after ops, but can't serve requests. It returns t if ops change
// nothing, or can't be applied.
func (t *Table) with(ops []kv.Op) *Table {
	view := t.plan.View
	commit, result, err := view.Resolve(kv.Txn{Then: ops})
	if err == nil && len(result.Changed) > 0 {
		view, err = view.Apply(commit)
	}
	if err != nil || len(result.Changed) == 0 {
		return t
	}
	return t.at(view)
}

// LintFile returns the findings of Table.Lint for files that have no faults. It contacts no backend.
func LintFile(file *spec.File) []spec.Fault {
	offline := New(Options{})
	defer offline.Close()
	t, _ := offline.compile(nil, plan.New(nil, file, kv.View{}, offline.environment()))
	return t.Lint()
}
