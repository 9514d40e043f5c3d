package health

// Target is the part of an active check that can differ between the members of a group.
type Target struct {
	// Address receives the checks in place of the member's own, unless it is "".
	Address string
	// Headers has a line "Name:value\n" for each further header. It may contain secrets.
	Headers string
	// Scope tells equal addresses on different hosts apart. Nodes share results only if it is equal.
	Scope string
}

type checkTarget struct {
	Target
	dial Dial
}

// SetTarget changes the member's active checks from its next Enter on. dial connects to the target.
func (m *Member) SetTarget(target Target, dial Dial) {
	m.group.mu.Lock()
	defer m.group.mu.Unlock()
	before, _ := m.activeCheck()
	m.target = nil
	if target != (Target{}) {
		m.target = &checkTarget{target, dial}
	}
	m.retargeted = m.retargeted || before.Target != target
}

// activeCheck returns the member's active check, and how it connects. The caller holds the group's mu.
func (m *Member) activeCheck() (Check, Dial) {
	p := m.group.policy.Value()
	c := p.Check
	c.Address, c.TLS = m.address, p.TLS
	if m.target == nil {
		return c, m.dial
	}
	c.Target = m.target.Target
	c.HTTP2 = c.HTTP2 && c.Target.Address == "" // the management port of a gRPC service speaks HTTP/1.1
	return c, m.target.dial
}
