package health

import (
	"fmt"
	"time"

	"grapevine/gateway/spec"
)

const (
	// maxRefusals is the number of consecutive requests without a connection after which a member counts as
	// refusing connections. It equals the default number of failures that eject a member.
	maxRefusals = spec.DefaultConsecutiveFailures
	// connectEvery is the interval of connection attempts to a member that refuses connections. connectSpread is
	// added to it for each member of the group. This limits a node to about a thousand attempts per second, even
	// if all members are down.
	connectEvery  = time.Second
	connectSpread = time.Millisecond
	// longGap is how long a member must accept no connections to count as refusing them without further requests, which a
	// balancer may keep away. A restart of five seconds is noticed to be over within it.
	longGap = 7 * time.Second
)

// gap is the time from a member's first refused connection until the monitor can connect to it.
type gap struct {
	attempts *subscription
	began    time.Time
	timer    *time.Timer // fires after longGap
}

// Refused reports a request that got no connection because of err. Call it in addition to Failed. After several
// such requests in a row, or after longGap, Refuses returns true until the monitor can connect again. MaxPercent does not
// apply, because no capacity is lost when requests avoid members that accept no connections.
func (m *Member) Refused(err error) {
	enough := m.refusals.Add(1) >= maxRefusals || m.State() == Ejected
	if m.Refuses() {
		return
	}
	g := m.group
	g.mu.Lock()
	if m.users > 0 && m.gap == nil {
		m.beginGap(err)
	}
	current := m.gap
	g.mu.Unlock()
	if enough {
		m.beginRefusing(current, err)
	}
}

// Refuses reports whether the member is known to refuse connections.
func (m *Member) Refuses() bool { return m.refuses.Load() }

// beginGap starts the monitor's connection attempts, unless a recent one succeeded. The caller holds the group's mu.
func (m *Member) beginGap(err error) {
	g := m.group
	every := connectEvery + time.Duration(len(g.members.all))*connectSpread
	s, v, _ := g.monitor.subscribe(g.policy.Value().connectCheck(m.address, every, every), m.dial, unknown, m.connected)
	if v == up {
		g.monitor.unsubscribe(s)
		m.refusals.Store(0)
		return
	}
	begun := &gap{attempts: s, began: time.Now()}
	begun.timer = time.AfterFunc(longGap, func() { m.beginRefusing(begun, err) })
	m.gap = begun
}

// beginRefusing makes Refuses true, unless the gap is nil or has ended.
func (m *Member) beginRefusing(during *gap, err error) {
	g := m.group
	g.mu.Lock()
	begins := during != nil && during == m.gap && !m.refuses.Swap(true)
	if begins {
		m.requestsWhy = fmt.Sprintf("it accepts no connections: %v", err)
		m.updateFailure()
		g.monitor.show(m)
		g.monitor.logger.Warn("destination refuses connections", "cluster", g.cluster, "destination", m.address, "err", err)
	}
	g.mu.Unlock()
	if begins {
		g.changed()
	}
}

func (m *Member) connected(s *subscription, v status, _ string) {
	g := m.group
	g.mu.Lock()
	connects := m.gap != nil && s == m.gap.attempts && v == up
	over := connects && m.Refuses()
	if connects {
		m.reconnected = true
		m.stopConnecting()
	}
	if over {
		if m.isEjected() { // the pause grows, because requests may fail to connect where the monitor can
			m.shortenEjection(time.Duration(m.history.ejections-1) * connectEvery)
		}
		g.monitor.logger.Info("destination accepts connections again", "cluster", g.cluster, "destination", m.address)
	}
	g.mu.Unlock()
	if over {
		g.changed()
	}
}

// stopConnecting ends the monitor's connection attempts. The caller holds the group's mu.
func (m *Member) stopConnecting() {
	if m.gap != nil {
		m.group.monitor.unsubscribe(m.gap.attempts)
		m.gap.timer.Stop()
		m.gap = nil
	}
	m.refusals.Store(0)
	m.refuses.Store(false)
	m.ejection.CompareAndSwap(spared, notEjected)
	m.updateFailure()
}
