package health

import (
	"math/rand/v2"
	"time"
)

const (
	// firstSpacing is the time between the first checks of destinations that are added together.
	firstSpacing = time.Millisecond
	// maxFirstDelay limits the delay that results from it.
	maxFirstDelay = time.Second
)

// firstDelay returns how long a new probe waits before its first check. The caller holds mu.
func (m *Monitor) firstDelay(c Check) time.Duration {
	if c.Path == "" {
		return 0 // a subscriber waits for the result
	}
	delay := max(time.Until(m.nextFirst), 0)
	if limit := min(c.Interval, maxFirstDelay); delay > limit {
		return time.Duration(rand.Float64() * float64(limit))
	}
	m.nextFirst = time.Now().Add(delay + firstSpacing)
	return delay
}

// AwaitsFirstCheck reports whether the member is new or rechecked, and its active check has no result yet. That ends after
// the check's timeout at the latest.
func (m *Member) AwaitsFirstCheck() bool { return m.firstWait.Load() != nil }

// beginFirstWait makes AwaitsFirstCheck true. The caller of beginFirstWait and endFirstWait holds the group's mu.
func (m *Member) beginFirstWait(timeout time.Duration) {
	g := m.group
	m.firstWait.Store(time.AfterFunc(timeout, func() {
		g.mu.Lock()
		m.endFirstWait()
		g.mu.Unlock()
		g.changed()
	}))
}

func (m *Member) endFirstWait() {
	if timer := m.firstWait.Swap(nil); timer != nil {
		timer.Stop()
	}
}
