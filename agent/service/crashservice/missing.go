package crashservice

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"grapevine/agent/announcing"
	"grapevine/agent/service"
	"grapevine/internal/base/finding"
	"grapevine/internal/base/xslices"
)

const (
	// missingFor is how long after its last crash or failed start an instance counts as missing.
	missingFor = time.Hour
	// filledFor is how long other instances must fill a gap before it is forgotten. In a deploy, two run side by side for a moment.
	filledFor = 30 * time.Second
	// manyFailedStarts is the number of failed starts in a row that are reported. A single one is often a mistyped command.
	manyFailedStarts = 2
	// localGaps is the prefix of the local values that keep the gaps over a restart of the node.
	localGaps = "missing-instances/"
)

// gap is a service's lack of instances, after crashes, failed starts or failed trials. Each service has at most one of each kind.
type gap struct {
	Last  announcing.Crash `json:"last"`
	At    time.Time        `json:"at"` // of Last, by the cluster's time
	Count int              `json:"count"`

	filledSince time.Time // zero unless other instances fill it now
}

// loadGaps reads the gaps from the node's disk. An unreadable one is left out, because it would only cause a warning.
func (c *Crashes) loadGaps() {
	for name, value := range c.node.Store.LocalUnder(localGaps) {
		if g := new(gap); json.Unmarshal(value, g) == nil {
			c.gaps[name] = g
		}
	}
}

// addGap records a crash or a failed start. The caller holds mu.
func (c *Crashes) addGap(what announcing.Crash) {
	c.closeGaps()
	name := fmt.Sprintf("%s%s/%t", localGaps, what.Route, what.Starting)
	if what.FailedTrial != "" {
		name = trialGap(what.Route)
	}
	added := &gap{Last: what, At: c.node.Clock.Now(), Count: 1}
	if before := c.gaps[name]; before != nil {
		added.Last.Instances = max(what.Instances, before.Last.Instances)
		added.Count += before.Count
	} else if len(c.gaps) >= maxCrashes {
		return
	}
	c.gaps[name] = added
	value, _ := json.Marshal(added)
	_ = service.Locals{Store: c.node.Store}.SetLocal(name, value) // another alarm reports a failing disk
}

// closeGaps forgets the gaps that have been filled or dismissed, or are old. The caller holds mu.
func (c *Crashes) closeGaps() {
	for name, g := range c.gaps {
		view, now := c.node.Store.View(), c.node.Clock.Now()
		if !g.Last.Replaced(view) {
			g.filledSince = time.Time{}
		} else if g.filledSince.IsZero() {
			g.filledSince = now
		}
		isFilled := !g.filledSince.IsZero() && (g.Last.Starting || g.Last.Returned(view) || now.Sub(g.filledSince) >= filledFor)
		if (isFilled && g.Last.FailedTrial == "") || now.Sub(g.At) > missingFor || c.IsDismissed(g.Last.Route, g.At) {
			c.deleteGap(name)
		}
	}
}

// deleteGap forgets the gap with a name, if there is one. The caller holds mu.
func (c *Crashes) deleteGap(name string) {
	if c.gaps[name] != nil {
		delete(c.gaps, name)
		_ = service.Locals{Store: c.node.Store}.DeleteLocal(name) // as in addGap
	}
}

// missingAlarms returns an alarm for each service with a gap.
func (c *Crashes) missingAlarms() (alarms finding.Alarms) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closeGaps()
	texts := map[string]string{}
	for _, g := range xslices.ByKey(c.gaps) {
		route := g.Last.Route
		mayReconnect := g.Count == 1 && g.Last.ExitStatus == nil && c.node.Clock.Now().Sub(g.At) < reconnectWithin
		switch {
		case g.Last.FailedTrial != "":
			alarms.Add(finding.InstanceRejected, "instance %s/%s has failed its trial: %s", route, g.Last.Instance, g.Last.FailedTrial).Subject = route
		case g.Last.Starting && g.Count >= manyFailedStarts:
			texts[route] = fmt.Sprintf("the last %d starts of service %s have failed", g.Count, route)
		case g.Last.Starting, texts[route] != "", mayReconnect, !g.filledSince.IsZero():
			// No alarm for a single failed start, a service that has one already, an instance that may reconnect, or a filled gap.
		default:
			const text = "instance %s/%s has crashed (%s), and the service has fewer than the %d instances that it had before"
			texts[route] = fmt.Sprintf(text, route, g.Last.Instance, reasonOf(g.Last), g.Last.Instances)
		}
	}
	for _, route := range slices.Sorted(maps.Keys(texts)) {
		alarms.Add(finding.InstanceMissing, "%s", texts[route]).Subject = route
	}
	return alarms
}
