package health

import (
	"maps"
	"slices"
	"time"
)

// loggedEjections is the number of ejections in a row that are logged as warnings.
const loggedEjections = 2

// The values of Member.ejection, which says what failed requests have done to a member.
const (
	notEjected = iota
	ejected    // it is out of use until the ejection ends
	onTrial    // its ejection has ended, and no request has succeeded since
	spared     // it has failed often enough to be ejected, but Policy.MaxPercent allows no further ejection
)

func (m *Member) isEjected() bool { return m.ejection.Load() == ejected }

type ejectionHistory struct {
	ejections   int // number of consecutive ejections, which determines how long they last
	total       int // number of all ejections
	ejectedFor  time.Duration
	began       time.Time
	until       time.Time   // end of the ejection
	timer       *time.Timer // fires at the end of the ejection
	returnedAt  time.Time   // end of the previous ejection
	returnCheck *subscription
	// quiet means that its trials keep failing, which is logged only at the level debug.
	quiet bool
}

// reactTo handles a member that has failed often enough.
func (g *Group) reactTo(m *Member, why string) {
	checksChanged := g.distrustPeers(m)
	g.mu.Lock()
	changed := g.eject(m, why)
	g.mu.Unlock()
	if changed || checksChanged {
		g.changed()
	}
}

// eject ejects a member, or spares it if too many are ejected already. The caller holds mu.
func (g *Group) eject(m *Member, why string) (changed bool) {
	p := g.policy.Value()
	switch {
	case m.users == 0 || m.isEjected() || p.Failures == 0:
		return false
	case m.status == down: // it is not used anyway, and the checks decide when it is usable again
		return false
	}
	failedTrial := m.ejection.CompareAndSwap(onTrial, notEjected)
	if g.ejectable() == 0 {
		return g.spare(m, why)
	}
	if m.history == nil {
		m.history = new(ejectionHistory)
	}
	if time.Since(m.history.returnedAt) > m.history.ejectedFor { // it worked for longer than it had been ejected
		m.history.ejections = 0
	}
	m.history.ejections = min(m.history.ejections+1, maxGrowth)
	m.history.total++
	m.history.quiet = failedTrial && m.history.ejections > loggedEjections
	m.history.ejectedFor = p.EjectFor * time.Duration(m.history.ejections)
	m.history.began = time.Now()
	m.history.until = m.history.began.Add(m.history.ejectedFor)
	m.ejection.Store(ejected)
	m.requestsWhy = why
	m.history.timer = time.AfterFunc(m.history.ejectedFor, m.endEjection)
	g.monitor.show(m)
	m.update()
	return true
}

// spare marks a member that can't be ejected. Those that were ejected before it began to fail may have recovered, as in a
// rolling deploy, so they get their trials now. The caller holds mu.
func (g *Group) spare(m *Member, why string) (changed bool) {
	if !m.Refuses() {
		m.requestsWhy = why
	}
	m.sparedUntil.Store(time.Now().Add(g.policy.Value().EjectFor).UnixNano())
	wasSpared := m.ejection.Swap(spared) == spared
	m.updateFailure()
	g.monitor.show(m)
	if wasSpared {
		return false
	}
	for _, other := range g.members.all {
		if other.isEjected() && other.history.began.UnixNano() < m.failingSince.Load() {
			other.history.ejections = max(other.history.ejections-1, 0) // an early trial must not prolong the next ejection
			other.shortenEjection(0)
		}
	}
	return true
}

// ejectSpared gives a free place among the ejected members to a spared one that has just failed. The caller holds mu.
func (g *Group) ejectSpared() {
	const just = 10 * time.Second
	recently := time.Now().Add(g.policy.Value().EjectFor - just).UnixNano()
	i := slices.IndexFunc(g.members.all, func(m *Member) bool { return m.Spared() && m.sparedUntil.Load() > recently })
	if i >= 0 && g.ejectable() > 0 {
		g.eject(g.members.all[i], g.members.all[i].requestsWhy)
	}
}

// shortenEjection makes an ejection end within a time, if there is one. The caller holds the group's mu.
func (m *Member) shortenEjection(within time.Duration) {
	if !m.isEjected() {
		return
	}
	h := m.history
	m.group.monitor.unsubscribe(h.returnCheck) // a new one connects at once
	h.returnCheck = nil
	within = min(within, time.Until(h.until))
	h.until = time.Now().Add(within)
	h.timer.Reset(within)
}

// Restarted reports that another process has the member's address now. If the member is ejected, its trial begins.
func (m *Member) Restarted() {
	m.group.mu.Lock()
	defer m.group.mu.Unlock()
	m.shortenEjection(0)
}

// EndEjections makes the ejections that have begun after a time end now.
func (m *Monitor) EndEjections(since time.Time) {
	m.mu.Lock()
	failing := slices.Collect(maps.Keys(m.failing))
	m.mu.Unlock()
	for _, member := range failing {
		member.group.mu.Lock()
		if member.isEjected() && member.history.began.After(since) {
			member.shortenEjection(0)
		}
		member.group.mu.Unlock()
	}
}

// endEjection ends an ejection whose time is over. If there are no active checks, the member must accept a
// connection first.
func (m *Member) endEjection() {
	g := m.group
	g.mu.Lock()
	if !m.isEjected() || m.history.returnCheck != nil || time.Now().Before(m.history.until) { // the timer is from an earlier ejection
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

func (m *Member) handleReturnCheck(s *subscription, v status, _ string) {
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

// returnToUse ends an ejection, and begins the trial. The caller holds the group's mu.
func (m *Member) returnToUse() {
	m.group.monitor.unsubscribe(m.history.returnCheck)
	m.history.returnCheck = nil
	m.history.timer.Stop()
	m.ejection.Store(onTrial)
	m.history.returnedAt = time.Now()
	m.update()
}

// Report describes the health of a member.
type Report struct {
	Cluster, Address string
	State            State  // a member that refuses connections or keeps failing is Unhealthy, unless it is Ejected
	Why              string // why it fails, or the reason of the last failed check, or ""
	Active           bool   // there are active checks, by this node or by others
	Others           bool   // the checks are made only by other nodes, which report it as healthy
	Ejections        int    // since the address was added to the cluster
	Until            time.Time
}

// Report returns the member's health. Until is zero unless the member is ejected.
func (m *Member) Report() Report {
	m.group.mu.Lock()
	defer m.group.mu.Unlock()
	r := Report{
		Cluster: m.group.cluster, Address: m.address, State: m.State(), Why: m.why, Active: m.ownChecks != nil || m.sharedCheck != nil, Others: m.ownChecks == nil && m.sharedCheck != nil,
	}
	if (m.Refuses() || m.Spared()) && r.State.Usable() {
		r.State, r.Why = Unhealthy, m.requestsWhy
	}
	if m.OnTrial() && r.State.Usable() {
		r.Why = "it gets one trial request at a time, after its ejection: " + m.requestsWhy
	}
	if m.history != nil {
		r.Ejections = m.history.total
	}
	if m.isEjected() {
		r.Until, r.Why = m.history.until, m.requestsWhy
	}
	return r
}
