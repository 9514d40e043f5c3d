package health

import (
	"time"

	"grapevine/internal/feature/restart"
)

// inheritFor is how long the results of an earlier process apply to new members. Discovered ones may appear late.
const inheritFor = time.Minute

type memberKey struct{ cluster, address string }

// Unhealthy returns the members that fail their active checks, for Inherit in another process.
func (m *Monitor) Unhealthy() (list []restart.Unhealthy) {
	m.Each(func(member *Member) {
		member.group.mu.Lock()
		defer member.group.mu.Unlock()
		if member.verdict == down {
			list = append(list, restart.Unhealthy{Cluster: member.group.cluster, Address: member.address, Why: member.why})
		}
	})
	return list
}

// Inherit makes members begin as unhealthy, until this node's own checks succeed. Call it before any group has members.
func (m *Monitor) Inherit(list []restart.Unhealthy) {
	m.inheritUntil = time.Now().Add(inheritFor)
	for _, u := range list {
		m.inherited.Store(memberKey{u.Cluster, u.Address}, u.Why)
	}
}

// inherit is called for a new member with active checks. The caller holds the group's mu.
func (m *Member) inherit(now time.Time) {
	monitor := m.group.monitor
	why, found := monitor.inherited.LoadAndDelete(memberKey{m.group.cluster, m.address})
	if !found || now.After(monitor.inheritUntil) {
		return
	}
	m.verdict, m.why = down, why.(string)
	m.updateSharing()
	if m.sharedCheck != nil {
		m.sharedCheck.doubtUntil = now.Add(doubtFor)
	}
}
