// Package crashservice keeps the recent crashes of the instances that are announced at this node. Each one is an event, and
// repeated ones are an alarm. So is an instance that is still missing after a crash, or whose starts keep failing.
package crashservice

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"grapevine/agent/announcing"
	"grapevine/agent/events"
	"grapevine/agent/service/gatewaynode"
	"grapevine/agent/service/maintenanceservice"
	"grapevine/gateway"
	"grapevine/internal/base/finding"
)

const (
	// A service crashes repeatedly if it has done so manyCrashes times within window.
	manyCrashes = 3
	window      = 10 * time.Minute
	// reconnectWithin is how long a process that has only lost its connection may need to announce itself again.
	reconnectWithin = 5 * time.Second
	// maxCrashes limits the list. The oldest crash is dropped first.
	maxCrashes = 100
)

// Crashes is the list of recent crashes. It is safe for concurrent use.
type Crashes struct {
	// IsDismissed reports whether an operator has dismissed the problems that a route had at a time of the cluster. Set it before
	// the first crash.
	IsDismissed func(route string, at time.Time) bool

	node *gatewaynode.Node

	mu   sync.Mutex      // guards list and gaps
	list []crash         // the oldest first
	gaps map[string]*gap // by the name of the local value
}

type crash struct {
	announcing.Crash
	id            string
	at            time.Time
	certain       bool // the process has exited, or has not announced itself again within reconnectWithin
	inMaintenance bool
}

// isUnexpected reports whether the crash counts for the alarm about repeated crashes. A failed trial is a failed start instead.
func (c crash) isUnexpected() bool { return !c.inMaintenance && c.FailedTrial == "" }

// New returns an empty list, with the missing instances that the node knew of before its start.
func New(n *gatewaynode.Node) *Crashes {
	c := &Crashes{node: n, gaps: map[string]*gap{}, IsDismissed: func(string, time.Time) bool { return false }}
	c.loadGaps()
	return c
}

// Add implements announcing.Options.OnCrash.
func (c *Crashes) Add(what announcing.Crash) {
	added := crash{
		Crash: what, id: strings.ToLower(rand.Text()), at: time.Now(),
		certain: what.ExitStatus != nil || what.FailedTrial != "", inMaintenance: c.isInMaintenance(what.Route),
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if !added.inMaintenance {
		c.addGap(what)
	}
	if what.Starting {
		return
	}
	c.list = append(c.list, added)
	c.list = c.list[max(0, len(c.list)-maxCrashes):]
}

func (c *Crashes) isInMaintenance(route string) bool {
	var table *gateway.Table
	if c.node.Gateway != nil {
		table = c.node.Gateway.Table()
	}
	return maintenanceservice.Applies(route, c.node.Store.View(), table, c.node.Clock.Now())
}

// recent returns the crashes within window that are certain.
func (c *Crashes) recent() (certain []crash) {
	c.mu.Lock()
	defer c.mu.Unlock()
	// Gaps are closed even while nobody asks for alarms. Otherwise a later clean stop would look like the same gap.
	c.closeGaps()
	c.list = slices.DeleteFunc(c.list, func(one crash) bool {
		return time.Since(one.at) > window || (!one.certain && one.Survived(c.node.Store.View()))
	})
	for i := range c.list {
		one := &c.list[i]
		one.certain = one.certain || time.Since(one.at) >= reconnectWithin
		if one.certain {
			certain = append(certain, *one)
		}
	}
	return certain
}

// Events implements events.Options.Crashes.
func (c *Crashes) Events() (list []events.Crash) {
	for _, one := range c.recent() {
		list = append(list, events.Crash{
			ID: one.id, Cluster: one.Route, Instance: one.Instance, Address: string(one.Address),
			Reason: cmp.Or(one.FailedTrial, reasonOf(one.Crash)), Rejected: one.FailedTrial != "", Watched: one.Watched,
		})
	}
	return list
}

func reasonOf(c announcing.Crash) string {
	if c.ExitStatus == nil {
		return "its connection has ended without a drain"
	}
	return fmt.Sprintf("exit status %d", *c.ExitStatus)
}

// Alarms returns the alarms for services that crash repeatedly or lack an instance. Crashes during a maintenance don't count.
func (c *Crashes) Alarms() finding.Alarms { return append(c.crashingAlarms(), c.missingAlarms()...) }

func (c *Crashes) crashingAlarms() (alarms finding.Alarms) {
	byRoute := map[string][]crash{}
	for _, one := range c.recent() {
		if one.isUnexpected() {
			byRoute[one.Route] = append(byRoute[one.Route], one)
		}
	}
	for _, route := range slices.Sorted(maps.Keys(byRoute)) {
		if list := byRoute[route]; len(list) >= manyCrashes {
			const text = "instances of service %s have crashed %d times in the last 10 minutes (last: %s)"
			alarms.Add(finding.ServiceCrashing, text, route, len(list), reasonOf(list[len(list)-1].Crash)).Subject = route
		}
	}
	return alarms
}
