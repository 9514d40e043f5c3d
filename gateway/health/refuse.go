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
)

// Refused reports a request that got no connection because of err. Call it in addition to Failed. After several
// such requests in a row, Refuses returns true until the monitor can connect again. MaxPercent does not apply,
// because no capacity is lost when requests avoid members that accept no connections.
func (m *Member) Refused(err error) {
	enough := m.refusals.Add(1) >= maxRefusals || m.State() == Ejected
	if !enough || m.Refuses() {
		return
	}
	g := m.group
	g.mu.Lock()
	refuses := m.users > 0 && m.connects == nil && m.connect(err)
	g.mu.Unlock()
	if refuses {
		g.changed()
	}
}

// Refuses reports whether the member is known to refuse connections.
func (m *Member) Refuses() bool { return m.refuses.Load() }

// connect starts the monitor's connection attempts, unless a recent one succeeded. It reports whether the member
// refuses connections. err is the reason for the last refusal. The caller holds the group's mu.
func (m *Member) connect(err error) (refuses bool) {
	g := m.group
	every := connectEvery + time.Duration(len(g.members.all))*connectSpread
	s, v, _ := g.monitor.subscribe(g.policy.Value().connectCheck(m.address, every, every), m.dial, unknown, m.connected)
	if v == up {
		g.monitor.unsubscribe(s)
		m.refusals.Store(0)
		return false
	}
	m.connects = s
	m.refuses.Store(true)
	m.requestsWhy = fmt.Sprintf("it accepts no connections: %v", err)
	m.updateFailure()
	g.monitor.show(m)
	g.monitor.logger.Warn("destination refuses connections", "cluster", g.cluster, "destination", m.address, "err", err)
	return true
}

func (m *Member) connected(s *subscription, v verdict, _ string) {
	g := m.group
	g.mu.Lock()
	over := s == m.connects && v == up
	if over {
		m.reconnected = true
		m.stopConnecting()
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
	m.group.monitor.unsubscribe(m.connects)
	m.connects = nil
	m.refusals.Store(0)
	m.refuses.Store(false)
	m.ejection.CompareAndSwap(spared, notEjected)
	m.updateFailure()
}
