package spec

import (
	"time"

	"grapevine/gateway/internal/syntax"
)

// IsScheduled reports whether the route has activeFrom or activeUntil.
func (r *Route) IsScheduled() bool { return !r.ActiveFrom.IsZero() || !r.ActiveUntil.IsZero() }

// checkSchedule accepts times in the past, because a stored value must remain valid.
func (r *Route) checkSchedule(c *checks) {
	if n := findIn(c.n, "activeUntil"); n != c.n && n.Kind != syntax.Null && r.ActiveUntil.IsZero() && !c.failed("activeUntil") {
		c.fault("activeUntil", "would count as no time: write a later one, or set enabled to false")
	}
	if !r.ActiveFrom.IsZero() && !r.ActiveUntil.IsZero() && !r.ActiveUntil.After(r.ActiveFrom.Time) {
		c.fault("activeUntil", "must be after activeFrom %s, or the route is never active", r.ActiveFrom.UTC().Format(time.RFC3339Nano))
	}
}
