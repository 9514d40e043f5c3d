package analysis

import (
	"fmt"
	"maps"
	"reflect"
	"slices"

	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/internal/base/escape"
	"grapevine/internal/base/xslices"
)

// maxNamedProbes limits the paths in the notice of removed probes.
const maxNamedProbes = 10

// removedProbes finds the paths of readiness that listeners lose. It leaves out listeners that the change opens or closes.
func removedProbes(c *Change) (found []effect) {
	if reflect.DeepEqual(c.Before.Settings.Ready.Paths, c.After.Settings.Ready.Paths) && !c.touches(plan.ListenerPrefix) {
		return nil
	}
	before, after := c.Before.Settings.Listeners, c.After.Settings.Listeners
	names := slices.Concat([]spec.ListenerName{spec.ListenerHTTP}, slices.Collect(maps.Keys(before)), slices.Collect(maps.Keys(after)))
	if c.Node.ServesHTTPS() {
		names = append(names, spec.ListenerHTTPS)
	}
	for _, name := range xslices.Distinct(names) {
		kept := c.Node.ReadinessPaths(name)
		lost := xslices.Without(c.NodeBefore.ReadinessPaths(name), func(path string) bool { return slices.Contains(kept, path) })
		opensOrCloses := (before[name].Address == "") != (after[name].Address == "")
		if len(lost) == 0 || opensOrCloses {
			continue
		}
		key := readyKey
		if !reflect.DeepEqual(ownProbes(before[name]), ownProbes(after[name])) {
			key = plan.ListenerPrefix + string(name)
		}
		paths := escape.CutList(lost, maxNamedProbes)
		if c.Before.Static.UsesVariables(readyKey) || c.Before.Static.UsesVariables(plan.ListenerPrefix+string(name)) { // their values may be secret
			paths = "some paths"
		}
		found = append(found, keyEffect(key, fmt.Sprintf("the listener %s no longer reports readiness at %s", name, paths)))
	}
	return found
}

func ownProbes(l plan.Listener) *spec.ProbePaths {
	if l.Spec == nil {
		return nil
	}
	return l.Spec.Probes
}
