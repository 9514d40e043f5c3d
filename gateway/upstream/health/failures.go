package health

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"
)

// Failure describes a destination that is unhealthy, is ejected, refuses connections, or keeps failing.
type Failure struct {
	Cluster, Address string
	Reason           string
	// Expected means that nobody needs to act: the cluster is under maintenance, or the destination may only be restarting.
	Expected bool
}

// Failures returns the destinations that currently fail, in no particular order. Its cost does not depend on the
// number of healthy destinations.
func (m *Monitor) Failures() (failures []Failure) {
	m.mu.Lock()
	failing := maps.Clone(m.failing)
	m.mu.Unlock()
	for member, f := range failing {
		expected := time.Since(f.gapBegan) < longGap || m.isMaintained(member)
		failures = append(failures, Failure{Cluster: member.group.cluster, Address: member.address, Reason: f.reason, Expected: expected})
	}
	return failures
}

func (m *Monitor) isMaintained(member *Member) bool {
	return m.IsMaintained != nil && m.IsMaintained(member.group.cluster)
}

// IsHealthy reports whether the member with an address passes its health check, has served its last request successfully,
// or accepts connections again. If address is empty, it reports whether any member has served its last request
// successfully.
func (g *Group) IsHealthy(address string) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if address == "" {
		return slices.ContainsFunc(g.members.all, func(m *Member) bool { return m.served.Load() })
	}
	i := g.members.index(address)
	if i < 0 {
		return false
	}
	m := g.members.all[i]
	return m.served.Load() || m.reconnected || (m.State() == Healthy && !m.OnTrial())
}

// failure is the present failure of a member.
type failure struct {
	reason   string
	planned  bool      // it began during a maintenance or a recheck, and so doesn't count as flapping
	gapBegan time.Time // zero unless it began with a gap
}

// setFailure records why a member fails. An empty reason means that it does not fail. The caller holds the group's mu.
func (m *Monitor) setFailure(member *Member, reason string) {
	planned := member.group.IsRechecking() || m.isMaintained(member)
	m.mu.Lock()
	defer m.mu.Unlock()
	before, failed := m.failing[member]
	gapBegan := cmp.Or(member.gap, new(gap)).began
	if failed {
		planned, gapBegan = before.planned, before.gapBegan
	}
	last := m.recoveries[member]
	switch {
	case member.users == 0:
		delete(m.recoveries, member)
	case planned:
	case failed && reason == "":
		last.at, last.reason = time.Now(), before.reason
		m.recoveries[member] = last
	case !failed && reason != "" && time.Since(last.at) < flapWithin:
		last.relapsed = time.Now()
		m.recoveries[member] = last
	}
	if reason == "" {
		delete(m.failing, member)
	} else {
		m.failing[member] = failure{reason: reason, planned: planned, gapBegan: gapBegan}
	}
}

// flapWithin is how soon after its recovery a destination must fail again to flap, and how long it then counts as flapping.
const flapWithin = 2 * time.Minute

// recovery is the last end of a member's failure.
type recovery struct {
	at       time.Time
	reason   string    // of that failure
	relapsed time.Time // when it last failed again soon after a recovery
}

// Flapping returns the destinations that have recently recovered and failed again, even if they work at present.
func (m *Monitor) Flapping() (flapping []Failure) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for member, last := range m.recoveries {
		if time.Since(last.relapsed) < flapWithin {
			flapping = append(flapping, Failure{Cluster: member.group.cluster, Address: member.address, Reason: last.reason})
		}
	}
	return flapping
}

// updateFailure passes the member's state to Monitor.Failures. The caller holds the group's mu.
func (m *Member) updateFailure() {
	reason := ""
	switch {
	case m.users == 0:
	case m.State() == Unhealthy:
		reason = "the health check fails: " + m.why
	case m.isEjected() || m.Refuses() || m.Spared():
		reason = m.requestsWhy
	}
	m.group.monitor.setFailure(m, reason)
}

// ejectionReason describes consecutive failed requests. The last one had the error err, or else the status. Both are
// zero if the cause is unknown.
func ejectionReason(failures int32, status int, err error) string {
	if cause := causeOf(status, err); cause != "" {
		return fmt.Sprintf("%d requests in a row failed, the last one%s", failures, cause)
	}
	return fmt.Sprintf("%d requests in a row failed", failures)
}

func causeOf(status int, err error) string {
	switch {
	case err != nil:
		return fmt.Sprintf(" with: %v", err)
	case status != 0:
		return fmt.Sprintf(" with status %d", status)
	}
	return ""
}
