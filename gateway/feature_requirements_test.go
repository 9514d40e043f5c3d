package gateway

import (
	"testing"

	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/kv"
)

func TestRequirementRebuildsNoRoute(t *testing.T) {
	store, err := kv.Open(kv.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	g := New(Options{})
	defer g.Close()
	view, static := store.View(), new(spec.File)
	table, _ := g.compile(nil, plan.New(nil, static, view, g.environment()))
	write := func(op kv.Op) *route {
		commit, _, err := view.Resolve(kv.Txn{Then: []kv.Op{op}})
		if err == nil {
			view, err = view.Apply(commit)
		}
		if err != nil {
			t.Fatal(err)
		}
		table, _ = g.compile(table, plan.New(table.plan, static, view, g.environment()))
		return table.routes.Get("gateway/routes/r")
	}
	first := write(kv.Put("gateway/routes/r", []byte(`{"path":"/","respond":{}}`)))
	if write(kv.Put("gateway/requirements/a", []byte(`{"paths":["/**"],"listeners":["http"]}`))) != first || table.requirements == nil {
		t.Error("the first requirement has rebuilt the route, or is missing")
	}
	if write(kv.Delete("gateway/requirements/a")) != first || table.requirements != nil {
		t.Error("deleting the last requirement has rebuilt the route, or has left the check")
	}
}
