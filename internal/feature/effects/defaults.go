package effects

import (
	"reflect"
	"slices"

	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/internal/base/escape"
	"grapevine/internal/base/xslices"
)

// maxNamedClusters limits the ids in the notice of a change of the defaults.
const maxNamedClusters = 10

// changedDefaults names the clusters to which a change of gateway/config/defaults gives other settings.
func changedDefaults(c *Change) []effect {
	before, after := c.Before.Settings.Defaults, c.After.Settings.Defaults
	if reflect.DeepEqual(before, after) {
		return nil
	}
	var ids, keys []string
	seen := map[string]bool{}
	for key, v := range c.After.Verdicts.Under("") {
		for _, cluster := range clustersOf(v) {
			if !seen[cluster.ID] && !reflect.DeepEqual(before.Apply(cluster.Policy), after.Apply(cluster.Policy)) {
				ids = append(ids, cluster.ID)
				keys = append(keys, key)
			}
			seen[cluster.ID] = true
		}
	}
	if ids == nil {
		return []effect{keyEffect(spec.DefaultsKey, "changes none of the present clusters")}
	}
	problem := "changes these clusters: " + escape.CutList(ids, maxNamedClusters)
	return []effect{keyEffect(spec.DefaultsKey, problem, xslices.First(keys, maxNamedClusters)...)}
}

// clustersOf returns the served clusters that a key defines or uses.
func clustersOf(v *plan.Verdict) []*plan.Cluster {
	clusters := []*plan.Cluster{v.Cluster}
	if r := v.Route; r != nil && !r.Blocked {
		clusters = append(clusters, r.Cluster, r.Auth, r.OwnMirror())
	}
	return slices.DeleteFunc(clusters, func(c *plan.Cluster) bool { return c == nil || c.Blocked })
}

// overriddenBreakers finds the clusters in the node's files whose circuitBreaker: off the stored defaults override.
func overriddenBreakers(c *Change) []effect {
	if c.written != nil || !c.After.Settings.Defaults.HasBreaker() {
		return nil
	}
	isReplaced := func(f spec.Fault) bool { return c.After.Versions.Get(f.Key) != nil }
	return effectsOf(xslices.Without(c.After.Static.BreakersOff, isReplaced))
}
