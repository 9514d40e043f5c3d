package gateway

import (
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/kv"
)

// LintFile returns the findings of Table.Lint for files that have no faults. It contacts no backend.
func LintFile(file *spec.File) []spec.Fault {
	offline := New(Options{})
	defer offline.Close()
	t, _ := offline.compile(nil, plan.New(nil, file, kv.View{}, offline.environment()))
	return t.Lint()
}
