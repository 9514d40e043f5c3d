package gateway

import (
	"fmt"

	"grapevine/gateway/analysis"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
)

// Lint finds configuration that works but is probably a mistake: routes that get no requests, clusters that no
// route uses, duplicate destinations, paths hidden by probes, consumers of missing routes, and hosts without a
// certificate. It checks every route, so call it only on request.
func (t *Table) Lint() []spec.Fault {
	found := append(spec.Faults{}, analysis.Lint(t.ChangeSince(t)).Faults()...)
	return t.located(found)
}

// located adds the positions in files to findings, and sorts them.
func (t *Table) located(found []spec.Fault) []spec.Fault {
	for i, f := range found {
		if t.plan.Versions.Get(f.Key) == nil { // otherwise the fault is in the operator's value
			found[i] = t.plan.Static.Locate(f)
		}
	}
	plan.SortFaults(found)
	return found
}

// PositionInFile returns the configuration file and the line that define a key. It returns "" if no file defines
// the key.
func (t *Table) PositionInFile(key string) string {
	place := t.plan.Static.Locate(spec.Fault{Key: key})
	if place.File == "" {
		return ""
	}
	return fmt.Sprintf("%s:%d", place.File, place.Line)
}
