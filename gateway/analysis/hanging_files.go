package analysis

import (
	"cmp"
	"maps"
	"slices"

	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/internal/base/dirgate"
	"grapevine/internal/base/finding"
)

// maxHangAlarms keeps a node's report small if many routes share a file system.
const maxHangAlarms = 100

// HangingFiles returns an alarm for each key whose files or error pages hang on this node. It uses no file system.
func HangingFiles(p *plan.Plan) (alarms finding.Alarms) {
	hanging := dirgate.Hanging()
	if len(hanging) == 0 || p.Settings == nil {
		return nil
	}
	check := func(key string, paths []string, refusesClients bool) {
		paths = slices.DeleteFunc(paths, func(path string) bool { return !hanging[path] })
		if len(paths) == 0 || len(alarms) == maxHangAlarms {
			return
		}
		alarm := alarms.Add(finding.DirectoryHangs, "%s can't read %q: %v", key, slices.Min(paths), dirgate.ErrHangs)
		alarm.Subject = key
		if refusesClients {
			alarm.Severity = finding.Critical
		}
	}
	check(plan.ErrorPagesKey, pagePaths(p.Settings.ErrorPages), false)
	for _, v := range p.Results.Under(plan.RoutePrefix) {
		if r := v.Route; r != nil && !r.Invalid {
			check(r.Key, filePaths(r.Spec), true)
			check(r.Key, pagePaths(r.Spec.ErrorPages), false)
		}
	}
	return alarms
}

func filePaths(r *spec.Route) (paths []string) {
	for _, s := range []*spec.Static{r.Static, r.StaticFirst} {
		if s != nil {
			paths = append(paths, cmp.Or(s.Directory, s.File))
		}
	}
	if r.SendFile != nil {
		paths = slices.AppendSeq(paths, maps.Values(r.SendFile.Directories))
	}
	return paths
}

func pagePaths(pages *spec.ErrorPages) (paths []string) {
	if !pages.IsEnabled() {
		return nil
	}
	for _, page := range pages.Pages {
		paths = append(paths, page.File)
	}
	return paths
}
