package analysis

import (
	"fmt"
	"slices"
	"strings"

	"grapevine/gateway/plan"
	"grapevine/internal/base/xslices"
)

const versionMissing = "version_missing"

// missingVersions finds the clusters that a change leaves without a destination of their default version, while other versions
// serve. A cluster that serves nothing is left out, so that it can be configured before its first instance starts.
func missingVersions(c *Change) (found []effect) {
	for _, change := range c.changes {
		now := change.Now.GetCluster()
		missing := missingVersion(now)
		isNew := missing != "" && missing != missingVersion(change.Old.GetCluster())
		if !isNew || c.isMaintained(c.After, now.ID) {
			continue
		}
		running := xslices.Map(runningVersions(now), func(version string) string { return fmt.Sprintf("%q", version) })
		problem := "no running instance has this version, so requests that name none receive 503; the instances have " + strings.Join(running, ", ")
		found = append(found, fieldEffect(change.Key, "versions.default", missing, problem))
	}
	return found
}

// missingVersion returns the default version of a cluster if only other versions run, and otherwise "". cluster may be nil.
func missingVersion(cluster *plan.Cluster) string {
	if cluster == nil || cluster.Invalid || cluster.Policy.Versions.HeaderName() == "" {
		return ""
	}
	wanted, running := cluster.Policy.Versions.Default, runningVersions(cluster)
	if len(running) == 0 || slices.Contains(running, wanted) {
		return ""
	}
	return wanted
}

// runningVersions returns the sorted versions of the destinations that are meant to get requests.
func runningVersions(cluster *plan.Cluster) (versions []string) {
	for _, d := range cluster.Destinations {
		isOut := d.Weight == 0 || d.Status == plan.StatusDraining || d.Status == plan.StatusUnhealthy
		if !isOut && d.Standby == nil {
			versions = append(versions, d.Version)
		}
	}
	slices.Sort(versions)
	return slices.Compact(versions)
}
