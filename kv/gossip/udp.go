package gossip

import "time"

// packetsLostProbes is the number of consecutive probes answered only over TCP after which UDP counts as blocked
// and a warning is logged. Single packets may get lost.
const packetsLostProbes = 6

// packetsWorkFor is how long a response to a probe shows that this node can use UDP.
const packetsWorkFor = time.Minute

const openPort = "open the port for UDP too, in both directions"

// blocked reports whether a living member responds only over TCP: for several consecutive probes, or at least
// once while that is true for all probed members. With a thousand members, each is probed only once in a
// thousand seconds. The caller holds mu.
func (m *members) blocked(e *entry) bool {
	return e.alive() && (e.packetsLost >= packetsLostProbes || e.packetsLost > 0 && m.udpBlocked())
}

// udpBlocked reports whether the latest probes of all members were answered only over TCP. The caller holds mu.
func (m *members) udpBlocked() bool { return m.packetsLost >= packetsLostProbes }

// packetsWork reports whether any member has recently responded to a probe over UDP, and the named one is not known to block it.
func (m *members) packetsWork(name string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	e := m.entries[name]
	return e != nil && !m.blocked(e) && time.Since(m.packetAt) < packetsWorkFor
}

// packetLost records that a member responded to a probe over TCP but not over UDP.
func (m *members) packetLost(name string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	e := m.entries[name]
	if e == nil {
		return
	}
	was := m.blocked(e)
	e.packetsLost++
	m.packetsLost++
	switch {
	case m.packetsLost == packetsLostProbes:
		m.log.Warn("UDP is blocked: members respond only over TCP; "+openPort, "latest", e.Name, "address", e.Address)
	case e.packetsLost >= packetsLostProbes && !e.udpLogged && !m.udpBlocked():
		e.udpLogged = true
		m.log.Warn("UDP to a member is blocked: it responds only over TCP; "+openPort, "member", string(e.ID), "name", e.Name, "address", e.Address)
	}
	if m.blocked(e) && !was || m.packetsLost == packetsLostProbes {
		m.notifyChanged()
	}
}

// packetReceived records that a member responded to a probe over UDP.
func (m *members) packetReceived(name string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.packetAt = time.Now()
	e := m.entries[name]
	if e == nil || e.packetsLost == 0 && m.packetsLost == 0 {
		return
	}
	was := m.udpBlocked() || m.blocked(e)
	if m.udpBlocked() {
		m.log.Info("UDP works again: a member responds to packets", "member", string(e.ID), "name", e.Name, "address", e.Address)
	}
	if e.udpLogged {
		m.log.Info("UDP to a member works again", "member", string(e.ID), "name", e.Name, "address", e.Address)
	}
	e.packetsLost, e.udpLogged, m.packetsLost = 0, false, 0
	if was {
		m.notifyChanged()
	}
}
