package stats

import (
	"slices"
	"time"

	"grapevine/gateway/plan"
	"grapevine/gateway/upstream"
)

// answeringFor is how long a response shows that a destination without a health check works.
const answeringFor = 10 * time.Second

// ConditionOf returns the state of a destination that the commands and the dashboard show. It combines what the destination
// declares with what a node has seen. seen has states of the cluster's destinations, and is nil without statistics.
func ConditionOf(d upstream.ForwardDestination, seen []HealthState) string {
	answered := func(s HealthState) bool { return s.Address == d.Address && s.Answering > 0 }
	answers := func(s HealthState) bool { return answered(s) && s.IdleMs < answeringFor.Milliseconds() }
	switch {
	case d.Orphaned:
		return "orphaned"
	case d.Status == plan.StatusDraining, d.Status == plan.StatusUnhealthy:
		return d.Status
	case d.Health == "unhealthy", d.Health == "ejected":
		return d.Health
	case d.Failing, d.ServerErrors >= minRequests:
		return Failing
	case d.Status == plan.StatusDegraded:
		return d.Status
	case d.ByOthers:
		return d.Health + " by others"
	case d.Health == "healthy", d.Instance != "":
		return Healthy
	case seen == nil:
		return d.Health
	case slices.ContainsFunc(seen, answers):
		return "answering"
	case slices.ContainsFunc(seen, answered):
		return "unknown"
	}
	return "no answer yet"
}

// ConditionOf returns the condition of d on the nodes that see the state s.
func (s HealthState) ConditionOf(d upstream.ForwardDestination) string {
	there := upstream.ForwardDestination{
		Address: s.Address, Health: s.State, Failing: s.ServerErrors || s.Avoided,
		Instance: d.Instance, Status: d.Status, Orphaned: d.Orphaned,
	}
	return ConditionOf(there, []HealthState{s})
}
