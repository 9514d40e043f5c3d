package breaker

import "github.com/sony/gobreaker/v2"

// Review examines the failures in the window of a closed breaker. dismissed of them no longer count, because their cause is gone.
// contained means that the cause of the others can still be removed. It must not call the breaker.
type Review func() (dismissed int, contained bool)

// trips is called after each failure of a closed breaker, and reports whether it opens.
func (b *Breaker) trips(c gobreaker.Counts) bool {
	dismissed, contained := 0, false
	if b.review != nil {
		dismissed, contained = b.review()
	}
	failures := max(int(c.TotalFailures)-dismissed, 0)
	own := b.policy.trips(c, failures)
	b.early.Store(!own)
	_, hinted := b.Hints()
	if b.policy.needsAllToFail() && c.TotalSuccesses > 0 {
		hinted = false
	}
	opens := own || (hinted && min(int(c.ConsecutiveFailures), failures) >= hintedFailures)
	if contained {
		opens = own && b.policy.isEager()
	}
	if opens {
		b.opening.Store(&windowCounts{int(c.TotalSuccesses), int(c.TotalFailures)})
	}
	return opens
}

type windowCounts struct{ successes, failures int }

// OpenedBy returns the counts in the window at the moment when the closed breaker opened. Probes don't change them.
// Both are 0 while it is closed.
func (b *Breaker) OpenedBy() (successes, failures int) {
	if !b.Tripped() {
		return 0, 0
	}
	c := b.opening.Load()
	return c.successes, c.failures
}
