package health

import (
	"sync/atomic"
	"time"
)

// The kernel also accepts connections for a frozen program. So a member that returns from an ejection is on trial: it should
// get one request at a time, until one succeeds.

// trialKeepsSlot is how long a member on trial counts for Policy.MaxPercent without a request. A backup may never get one.
const trialKeepsSlot = time.Minute

// OnTrial reports whether no request has succeeded since the member's ejection has ended.
func (m *Member) OnTrial() bool { return m.ejection.Load() == onTrial }

// Spared reports whether the member keeps failing, and only Policy.MaxPercent prevents its ejection.
func (m *Member) Spared() bool { return m.ejection.Load() == spared }

// WantsTrial reports whether BeginTrial would succeed. A spared member waits as long as an ejected one.
func (m *Member) WantsTrial() bool {
	if m.tried.Load() {
		return false
	}
	return m.OnTrial() || (m.Spared() && time.Now().UnixNano() >= m.sparedUntil.Load())
}

// BeginTrial reserves the member for one request. It returns nil unless the member wants one. release allows the next
// request, and may be called repeatedly.
func (m *Member) BeginTrial() (release func()) {
	if !m.WantsTrial() || m.tried.Swap(true) {
		return nil
	}
	var released atomic.Bool
	return func() {
		if !released.Swap(true) {
			m.tried.Store(false)
		}
	}
}

// PassTrial reports that a request which began during the trial has the head of a response that is no failure.
func (m *Member) PassTrial() {
	g := m.group
	g.mu.Lock()
	passed := m.OnTrial() || m.Spared()
	if passed {
		m.ejection.Store(notEjected)
		m.failures.Store(0)
		m.since.Store(time.Now().UnixNano())
		m.updateFailure()
		if m.history != nil && m.history.quiet {
			m.history.quiet = false
			m.log(Ejected, m.State())
		}
		g.ejectSpared()
	}
	g.mu.Unlock()
	if passed {
		g.changed()
	}
}

// FailTrial replaces Failed for a request that began during the trial. It ejects the member again.
func (m *Member) FailTrial(status int, err error) {
	m.served.Store(false)
	m.group.mu.Lock()
	if m.OnTrial() { // it has not worked, however long it has waited for a request
		m.history.returnedAt = time.Now()
	}
	m.group.mu.Unlock()
	m.group.reactTo(m, "its trial request failed"+causeOf(status, err))
}

// countsAsEjected reports whether the member uses up a part of Policy.MaxPercent. The caller holds the group's mu.
func (m *Member) countsAsEjected() bool {
	if m.OnTrial() {
		return m.tried.Load() || time.Since(m.history.returnedAt) < trialKeepsSlot
	}
	return m.isEjected()
}
