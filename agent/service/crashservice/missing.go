package crashservice

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"grapevine/internal/base/finding"
)

const (
	// missingFor is how long after its last crash or failed start an instance counts as missing.
	missingFor = time.Hour
	// manyFailedStarts is the number of failed starts in a row that are reported. A single one is often a mistyped command.
	manyFailedStarts = 2
)

// gap is a service's lack of instances, after crashes or after failed starts.
type gap struct {
	last  crash
	count int
}

// gapKey identifies a gap. Each service has at most one for crashes, and one for failed starts.
type gapKey struct {
	route    string
	ofStarts bool
}

// addGap records a crash or a failed start. The caller holds mu.
func (c *Crashes) addGap(added crash) {
	c.closeGaps()
	key := gapKey{added.Route, added.Starting}
	before, known := c.gaps[key]
	if added.inMaintenance || (!known && len(c.gaps) >= maxCrashes) {
		return
	}
	added.Instances = max(added.Instances, before.last.Instances)
	c.gaps[key] = gap{added, before.count + 1}
}

// closeGaps forgets the gaps that have been filled or dismissed, or are old. The caller holds mu.
func (c *Crashes) closeGaps() {
	maps.DeleteFunc(c.gaps, func(key gapKey, g gap) bool {
		return time.Since(g.last.at) > missingFor || g.last.Replaced(c.node.Store.View()) || c.IsDismissed(key.route, g.last.clusterTime)
	})
}

// missingAlarms returns an alarm for each service with a gap.
func (c *Crashes) missingAlarms() (alarms finding.Alarms) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closeGaps()
	texts := map[string]string{}
	for key, g := range c.gaps {
		switch {
		case key.ofStarts && g.count >= manyFailedStarts:
			texts[key.route] = fmt.Sprintf("the last %d starts of service %s have failed", g.count, key.route)
		case key.ofStarts, texts[key.route] != "":
		case g.count > 1 || g.last.certain || time.Since(g.last.at) >= reconnectWithin:
			const text = "instance %s/%s has crashed (%s), and the service has fewer than the %d instances that it had before"
			texts[key.route] = fmt.Sprintf(text, key.route, g.last.Instance, g.last.reason(), g.last.Instances)
		}
	}
	for _, route := range slices.Sorted(maps.Keys(texts)) {
		alarms.Add(finding.InstanceMissing, "%s", texts[route]).Subject = route
	}
	return alarms
}
