package health

import (
	"maps"
	"slices"
	"time"
)

type ejectionHistory struct {
	ejections   int // number of consecutive ejections, which determines how long they last
	total       int // number of all ejections
	ejectedFor  time.Duration
	until       time.Time   // end of the ejection
	timer       *time.Timer // fires at the end of the ejection
	returnedAt  time.Time   // end of the previous ejection
	returnCheck *subscription
}

// eject ejects a member, unless too many are ejected already. It reports whether it did.
func (g *Group) eject(m *Member, failures int32, status int, err error) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	p := g.policy.Value()
	switch {
	case m.users == 0 || m.ejected || p.Failures == 0 || int(failures) < p.Failures:
		return false
	case m.verdict == down: // it is not used anyway, and the checks decide when it is usable again
		return false
	}
	if (g.ejected()+1)*100 > p.MaxPercent*len(g.members.all) {
		if !m.Refuses() {
			m.requestsWhy = ejectionReason(failures, status, err)
		}
		m.spared.Store(true)
		m.updateFailure()
		g.monitor.show(m)
		return false
	}
	m.spared.Store(false)
	if m.history == nil {
		m.history = new(ejectionHistory)
	}
	if time.Since(m.history.returnedAt) > m.history.ejectedFor { // it worked for longer than it had been ejected
		m.history.ejections = 0
	}
	m.history.ejections = min(m.history.ejections+1, maxGrowth)
	m.history.total++
	m.history.ejectedFor = p.EjectFor * time.Duration(m.history.ejections)
	m.history.until = time.Now().Add(m.history.ejectedFor)
	m.ejected, m.requestsWhy = true, ejectionReason(failures, status, err)
	m.history.timer = time.AfterFunc(m.history.ejectedFor, m.endEjection)
	g.monitor.show(m)
	m.update()
	return true
}

// EndEjections makes the ejections that have begun after a time end now.
func (m *Monitor) EndEjections(since time.Time) {
	m.mu.Lock()
	failing := slices.Collect(maps.Keys(m.failing))
	m.mu.Unlock()
	for _, member := range failing {
		member.group.mu.Lock()
		if h := member.history; member.ejected && h.until.Add(-h.ejectedFor).After(since) {
			h.until = time.Now()
			h.timer.Reset(0)
		}
		member.group.mu.Unlock()
	}
}

// endEjection ends an ejection whose time is over. If there are no active checks, the member must accept a
// connection first.
func (m *Member) endEjection() {
	g := m.group
	g.mu.Lock()
	if !m.ejected || m.history.returnCheck != nil || time.Now().Before(m.history.until) { // the timer is from an earlier ejection
		g.mu.Unlock()
		return
	}
	if m.ownChecks == nil {
		s, v, _ := g.monitor.subscribe(g.policy.Value().returnCheck(m.address), m.dial, unknown, m.handleReturnCheck)
		if m.history.returnCheck = s; v != up {
			g.mu.Unlock()
			return
		}
	}
	m.returnToUse()
	g.mu.Unlock()
	g.changed()
}

func (m *Member) handleReturnCheck(s *subscription, v verdict, _ string) {
	g := m.group
	g.mu.Lock()
	passed := s == m.history.returnCheck && v == up
	if passed {
		m.returnToUse()
	}
	g.mu.Unlock()
	if passed {
		g.changed()
	}
}

// returnToUse ends an ejection. The caller holds the group's mu.
func (m *Member) returnToUse() {
	m.group.monitor.unsubscribe(m.history.returnCheck)
	m.history.returnCheck = nil
	m.history.timer.Stop()
	m.ejected, m.history.returnedAt = false, time.Now()
	m.update()
}

// Report describes the health of a member.
type Report struct {
	Cluster, Address string
	State            State  // a member that refuses connections or keeps failing is Unhealthy, unless it is Ejected
	Why              string // why it fails, or the reason of the last failed check, or ""
	Asked            bool   // there are active checks, by this node or by others
	Others           bool   // the checks are made only by other nodes, which report it as healthy
	Ejections        int    // since the address was added to the cluster
	Until            time.Time
}

// Report returns the member's health. Until is zero unless the member is ejected.
func (m *Member) Report() Report {
	m.group.mu.Lock()
	defer m.group.mu.Unlock()
	r := Report{
		Cluster: m.group.cluster, Address: m.address, State: m.State(), Why: m.why, Asked: m.ownChecks != nil || m.sharedCheck != nil, Others: m.ownChecks == nil && m.sharedCheck != nil,
	}
	if (m.Refuses() || m.spared.Load()) && r.State.Usable() {
		r.State, r.Why = Unhealthy, m.requestsWhy
	}
	if m.history != nil {
		r.Ejections = m.history.total
	}
	if m.ejected {
		r.Until, r.Why = m.history.until, m.requestsWhy
	}
	return r
}
