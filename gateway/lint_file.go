package gateway

import (
	"grapevine/gateway/analysis"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/kv"
)

// LintFile returns the findings of Table.Lint for files that have no faults. It contacts no backend.
func LintFile(file *spec.File) []spec.Fault {
	offline := New(Options{})
	defer offline.Close()
	return offline.tableOf(file).Lint()
}

// InheritedInFile returns the routes of files without faults whose paths another route protects. It contacts no backend.
func InheritedInFile(file *spec.File) []analysis.Inheritance {
	offline := New(Options{})
	defer offline.Close()
	empty := offline.tableOf(new(spec.File))
	return analysis.Inherited(offline.tableOf(file).ChangeSince(empty))
}

func (g *Gateway) tableOf(file *spec.File) *Table {
	t, _ := g.compile(nil, plan.New(nil, file, kv.View{}, g.environment()))
	return t
}
