package health

import (
	"time"

	"grapevine/gateway/restart"
)

// inheritFor is how long the results of an earlier process apply to new members. Discovered ones may appear late.
const inheritFor = time.Minute

type memberKey struct{ cluster, address string }

// Unhealthy returns the members that fail their active checks, for Inherit in another process.
func (m *Monitor) Unhealthy() (list []restart.Unhealthy) {
	m.Each(func(member *Member) {
		member.group.mu.Lock()
		defer member.group.mu.Unlock()
		if member.status == down {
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
	m.status, m.why = down, why.(string)
	m.updateSharing()
	if m.sharedCheck != nil {
		m.sharedCheck.distrustUntil = now.Add(distrustFor)
	}
}

// Ejections returns the members that are ejected, on trial or spared, for InheritEjections in another process.
func (m *Monitor) Ejections() (list []restart.Ejection) {
	m.Each(func(member *Member) {
		member.group.mu.Lock()
		defer member.group.mu.Unlock()
		failing := restart.Unhealthy{Cluster: member.group.cluster, Address: member.address, Why: member.requestsWhy}
		switch {
		case member.isEjected() || member.OnTrial():
			list = append(list, restart.Ejection{Unhealthy: failing, Until: member.history.until, Consecutive: member.history.ejections})
		case member.Spared():
			list = append(list, restart.Ejection{Unhealthy: failing, Until: time.Unix(0, member.sparedUntil.Load()), Consecutive: 1})
		}
	})
	return list
}

// InheritEjections makes members begin as ejected, as far as their policies allow. Call it before any group has members.
func (m *Monitor) InheritEjections(list []restart.Ejection) {
	m.inheritUntil = time.Now().Add(inheritFor)
	for _, e := range list {
		m.inheritedEjections.Store(memberKey{e.Cluster, e.Address}, e)
	}
}

// resumeEjections ejects members for the rest of their inherited ejections. The caller holds mu.
func (g *Group) resumeEjections(members []*Member) {
	if time.Now().After(g.monitor.inheritUntil) {
		return
	}
	for _, m := range members {
		value, found := g.monitor.inheritedEjections.LoadAndDelete(memberKey{g.cluster, m.address})
		if !found {
			continue
		}
		e := value.(restart.Ejection)
		g.eject(m, e.Why)
		if m.isEjected() {
			m.history.ejections = e.Consecutive
			m.history.until = e.Until
			m.history.timer.Reset(time.Until(e.Until))
		}
	}
}
