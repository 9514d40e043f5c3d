package health

import "time"

// A service that was restarted may open its port before it is ready, and the regular checks are too rare to notice that. A
// recheck is the time after a planned restart, in which the checks of a group are repeated quickly until they succeed.

// recheckInterval is the longest interval of the checks of a failing member during a recheck.
const recheckInterval = 250 * time.Millisecond

// recheck is a running recheck of a group. It is immutable.
type recheck struct {
	until time.Time
	timer *time.Timer // notifies the group's observers when the recheck ends
}

// Recheck begins a recheck that lasts for duration. The members that were healthy count as unknown until their next check, which
// runs at once. Member.AwaitsFirstCheck reports that.
func (g *Group) Recheck(duration time.Duration) {
	g.mu.Lock()
	g.endRecheck()
	g.recheck.Store(&recheck{until: time.Now().Add(duration), timer: time.AfterFunc(duration, g.changed)})
	for _, member := range g.members.all {
		member.recheck()
	}
	g.mu.Unlock()
	g.changed()
}

// IsRechecking reports whether a recheck is in progress.
func (g *Group) IsRechecking() bool {
	r := g.recheck.Load()
	return r != nil && time.Now().Before(r.until)
}

func (g *Group) endRecheck() {
	if r := g.recheck.Swap(nil); r != nil {
		r.timer.Stop()
	}
}

// recheck lets a member take part in its group's recheck, if there is one. The caller holds the group's mu.
func (m *Member) recheck() {
	g, now := m.group, time.Now()
	policy := g.policy.Value()
	if !g.IsRechecking() || !policy.Active || m.users == 0 {
		return
	}
	if m.sharedCheck != nil { // the results of other nodes may be from before the restart
		m.sharedCheck.distrustUntil = now.Add(distrustFor)
		m.updateChecks(now)
	}
	m.ownChecks.probe.hurry(g.recheck.Load().until)
	if m.status == up {
		m.status = unknown
		m.endFirstWait()
		m.beginFirstWait(policy.Check.Timeout)
		m.update()
	}
}

// hurry runs the probe's next check at once, and repeats failed checks every recheckInterval until the given time. Unless the
// member is down, one result is enough to set its status.
func (p *probe) hurry(until time.Time) {
	p.monitor.mu.Lock()
	defer p.monitor.mu.Unlock()
	if p.status == up {
		p.status = unknown
	}
	p.hurriedAt, p.hurriesUntil = time.Now(), until
	p.timer.Reset(0)
}

func (p *probe) wasHurried(since time.Time) bool {
	p.monitor.mu.Lock()
	defer p.monitor.mu.Unlock()
	return p.hurriedAt.After(since)
}
