package gateway

import (
	"testing"

	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/kv"
)

func TestOnlyPlainRoutesWaitForTheirSteps(t *testing.T) {
	file, err := spec.ParseFiles(spec.Input{Name: "a.yaml", Data: []byte(`routes:
  plain: {path: /a, hosts: [a.test], backends: ["http://127.0.0.1:1"], pathRemovePrefix: /a}
  limited: {path: /b, backends: ["http://127.0.0.1:1"], limits: {maxConcurrent: 1}}
`)})
	if err != nil {
		t.Fatal(err)
	}
	g := New(Options{})
	defer g.Close()
	table, _ := g.compile(nil, plan.New(nil, file, kv.View{}, g.environment()))
	plain, limited := table.routes.Get(plan.RoutePrefix+"plain"), table.routes.Get(plan.RoutePrefix+"limited")
	if plain.chain.Load() != nil || limited.chain.Load() == nil {
		t.Fatalf("programs %p and %p; want one only for the route with limits", plain.chain.Load(), limited.chain.Load())
	}
	if first := table.chainOf(plain); len(first.steps) == 0 || table.chainOf(plain) != first {
		t.Errorf("the plain route has %d steps; want some, which are built once", len(first.steps))
	}
}
