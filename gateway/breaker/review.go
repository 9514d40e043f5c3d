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
	if contained {
		return own && b.policy.isEager()
	}
	_, hinted := b.Hints()
	return own || (hinted && min(int(c.ConsecutiveFailures), failures) >= hintedFailures)
}
