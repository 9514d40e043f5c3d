package routing

import (
	"slices"
	"time"
)

// Schedule is the period in which a rule is active. From is included and Until is not. A zero time is no limit.
type Schedule struct{ From, Until time.Time }

// Schedule returns the rule's schedule, or nil if it is always active.
func (r *Rule) Schedule() *Schedule {
	if r.Conditions == nil {
		return nil
	}
	return r.Conditions.Schedule
}

// Active reports whether a time is within the schedule. s may be nil.
func (s *Schedule) Active(at time.Time) bool {
	return s == nil || !at.Before(s.From) && !s.Ended(at)
}

// Ended reports whether the schedule is over at a time. s may be nil.
func (s *Schedule) Ended(at time.Time) bool {
	return s != nil && !s.Until.IsZero() && !at.Before(s.Until)
}

// WhyInactive describes a schedule that is not active at a time.
func (s *Schedule) WhyInactive(at time.Time) string {
	if s.Ended(at) {
		return "it was active until " + s.Until.UTC().Format(time.RFC3339Nano)
	}
	return "it is active from " + s.From.UTC().Format(time.RFC3339Nano)
}

// within reports whether other is active whenever s is. Both may be nil.
func (s *Schedule) within(other *Schedule) bool {
	if s == nil || other == nil {
		return other == nil
	}
	return !s.From.Before(other.From) && (other.Until.IsZero() || !s.Until.IsZero() && !s.Until.After(other.Until))
}

// Now returns At, and sets it first if it is zero. So all decisions about a request use the same time.
func (r *Request) Now() time.Time {
	switch {
	case !r.At.IsZero():
	case r.Clock != nil:
		r.At = r.Clock()
	default:
		r.At = time.Now()
	}
	return r.At
}

// Inactive returns the first rule that r misses only because the rule's schedule is not active, and for which counts returns true. It
// returns nil if there is none. The search ends at taken, the rule that Match has returned, which may be nil. But if taken inherits,
// the search continues behind it for restricted rules, because these would guard it. replaced has the configured rules that are not in
// t because announced rules are served in their place.
func (t *Trie) Inactive(r *Request, taken *Rule, replaced *Trie, counts func(*Rule) bool) *Rule {
	all := takeCandidates()
	defer releaseCandidates(all)
	t.collectPossible(r, all)
	replaced.collectPossible(r, all)
	slices.SortFunc(*all, (*candidate).compare)
	behind := false
	for _, c := range *all {
		switch v := c.conditions.evaluate(r); {
		case v.failed == inactive:
			if (!behind || c.rule.Restricted) && counts(c.rule) {
				return c.rule
			}
		case c.rule.Inherits():
			behind = behind || c.rule == taken
		case c.rule == taken, behind && v.failed == holds:
			return nil
		}
	}
	return nil
}
