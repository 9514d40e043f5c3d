package health

import (
	"fmt"
	"slices"
)

// Failure describes a destination that is unhealthy, is ejected, refuses connections, or keeps failing.
type Failure struct {
	Cluster, Address string
	Reason           string
}

// Failures returns the destinations that currently fail, in no particular order. Its cost does not depend on the
// number of healthy destinations.
func (m *Monitor) Failures() (failures []Failure) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for member, reason := range m.failing {
		failures = append(failures, Failure{Cluster: member.group.cluster, Address: member.address, Reason: reason})
	}
	return failures
}

// Works reports whether the member with an address passes its health check, has served its last request successfully,
// or accepts connections again. If address is empty, it reports whether any member has served its last request
// successfully.
func (g *Group) Works(address string) bool {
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
	return m.served.Load() || m.reconnected || m.State() == Healthy
}

// setFailure records why a member fails. An empty reason means that it does not fail.
func (m *Monitor) setFailure(member *Member, reason string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if reason == "" {
		delete(m.failing, member)
	} else {
		m.failing[member] = reason
	}
}

// updateFailure passes the member's state to Monitor.Failures. The caller holds the group's mu.
func (m *Member) updateFailure() {
	reason := ""
	switch {
	case m.users == 0:
	case m.State() == Unhealthy:
		reason = "the health check fails: " + m.why
	case m.ejected || m.Refuses() || m.spared.Load():
		reason = m.requestsWhy
	}
	m.group.monitor.setFailure(m, reason)
}

// ejectionReason describes consecutive failed requests. The last one had the error err, or else the status. Both are
// zero if the cause is unknown.
func ejectionReason(failures int32, status int, err error) string {
	switch {
	case err != nil:
		return fmt.Sprintf("%d requests in a row failed, the last one with: %v", failures, err)
	case status != 0:
		return fmt.Sprintf("%d requests in a row failed, the last one with status %d", failures, status)
	}
	return fmt.Sprintf("%d requests in a row failed", failures)
}
