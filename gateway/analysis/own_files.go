package analysis

import (
	"fmt"

	"grapevine/gateway/files/protected"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
)

// OwnFiles returns advice for each served directory that contains files of the node. It is no rule of lint, because such a route works.
func OwnFiles(p *plan.Plan, own *protected.Set) (advice spec.Faults) {
	const problem = "contains this node's %q; its data, configuration, keys and tokens are never served, but copies of them are, " +
		"so keep public files in a separate directory"
	for key, v := range p.Results.Under(plan.RoutePrefix) {
		if v.Route == nil || v.Route.Invalid {
			continue
		}
		for field, dir := range xslices.ByKey(servedDirectories(v.Route.Spec)) {
			if found := own.FindIn(dir); found != "" {
				advice = append(advice, spec.Fault{Key: key, Field: field, Value: dir, Problem: fmt.Sprintf(problem, found)})
			}
		}
	}
	return advice
}

// servedDirectories returns the directories of a route by field.
func servedDirectories(r *spec.Route) map[string]string {
	dirs := map[string]string{}
	if r.Static != nil && r.Static.Directory != "" {
		dirs["static.directory"] = r.Static.Directory
	}
	if r.StaticFirst != nil && r.StaticFirst.Directory != "" {
		dirs["staticFirst.directory"] = r.StaticFirst.Directory
	}
	if r.SendFile != nil {
		for prefix, dir := range r.SendFile.Directories {
			dirs["sendFile.directories."+string(prefix)] = dir
		}
	}
	return dirs
}
