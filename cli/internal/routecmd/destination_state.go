package routecmd

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"grapevine/agent/stats"
	"grapevine/cli/internal/command"
	"grapevine/gateway"
	"grapevine/gateway/plan"
	"grapevine/internal/base/escape"
	"grapevine/internal/base/neterror"
)

// failingAfter is the number of responses with 5xx in a row from which the statistics report a destination.
const failingAfter = 3

// stateOf combines what a destination declares with what a node has seen, as the dashboard's page of a cluster does.
// seen has states of the cluster's destinations from the statistics, and is nil without them.
func stateOf(d gateway.ForwardDestination, seen []stats.HealthState) string {
	answers := func(s stats.HealthState) bool { return s.Address == d.Address && s.Answering > 0 }
	switch {
	case d.Orphaned:
		return "orphaned"
	case d.Status == plan.StatusDraining, d.Status == plan.StatusUnhealthy:
		return d.Status
	case d.Health == "unhealthy", d.Health == "ejected":
		return d.Health
	case d.Failing, d.ServerErrors >= failingAfter:
		return "failing"
	case d.Status == plan.StatusDegraded:
		return d.Status
	case d.ByOthers:
		return d.Health + " by others"
	case d.Health == "healthy", d.Instance != "":
		return "healthy"
	case seen == nil:
		return d.Health
	case slices.ContainsFunc(seen, answers):
		return "answering"
	}
	return "no answer yet"
}

// stateInCluster is stateOf and whyOf for one node, unless only other nodes see a failure, as when they get all requests.
func stateInCluster(d gateway.ForwardDestination, seen []stats.HealthState) (state, why string) {
	state = stateOf(d, seen)
	if slices.Contains([]string{"orphaned", "draining", "unhealthy", "ejected", "failing"}, state) {
		return state, whyOf(d)
	}
	for _, s := range seen {
		if s.ServerErrors || s.Avoided {
			s.State = "failing"
		}
		if s.Address == d.Address && slices.Contains(BrokenStates, s.State) {
			return s.State, "on " + escape.CutList(s.Nodes, 4) + ": " + neterror.WithoutAddress(s.Why)
		}
	}
	return state, whyOf(d)
}

// seenBy returns the states that may be those of a node. The statistics name only some nodes for each.
func seenBy(node string, seen []stats.HealthState) []stats.HealthState {
	return slices.DeleteFunc(slices.Clone(seen), func(s stats.HealthState) bool { return s.Count == len(s.Nodes) && !slices.Contains(s.Nodes, node) })
}

// whyOf returns why a destination fails or gets fewer requests. Too few attempts may have failed to change its health.
func whyOf(d gateway.ForwardDestination) string {
	switch f := d.Failure; {
	case d.Orphaned:
		return cmp.Or(neterror.WithoutAddress(d.Why), "its node can't be reached")
	case d.Status == plan.StatusUnhealthy:
		return "it reports that it is unhealthy, as after failed checks"
	case d.Why != "":
		return neterror.WithoutAddress(d.Why)
	case d.Avoided != "":
		return "it gets fewer requests: " + d.Avoided
	case f != nil && f.InARow > 0:
		return fmt.Sprintf("the last attempt failed %s ago: %s", command.Age(f.At, time.Now()), neterror.WithoutAddress(f.Cause))
	case d.ServerErrors > 1:
		return fmt.Sprintf("its last %d responses had a 5xx status", d.ServerErrors)
	}
	return ""
}
