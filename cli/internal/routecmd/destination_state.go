package routecmd

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"grapevine/agent/stats"
	"grapevine/cli/internal/command"
	"grapevine/gateway/plan"
	"grapevine/gateway/upstream"
	"grapevine/internal/base/escape"
	"grapevine/internal/base/netutil"
)

// stateInCluster is stats.ConditionOf and whyOf for one node, unless only other nodes see a failure, as when they get all requests.
func stateInCluster(d upstream.ForwardDestination, seen []stats.HealthState) (state, why string) {
	state = stats.ConditionOf(d, seen)
	if slices.Contains([]string{"orphaned", "draining", "unhealthy", "ejected", "failing"}, state) {
		return state, whyOf(d)
	}
	for _, s := range seen {
		if s.Address != d.Address {
			continue
		}
		if slices.Contains(BrokenStates, s.Condition) {
			return s.Condition, "on " + escape.CutList(s.Nodes, 4) + ": " + netutil.ErrorWithoutAddress(s.Why)
		}
	}
	return state, whyOf(d)
}

// seenBy returns the states that may apply to a node. The statistics name only some nodes for each state.
func seenBy(node string, seen []stats.HealthState) []stats.HealthState {
	return slices.DeleteFunc(slices.Clone(seen), func(s stats.HealthState) bool { return s.Count == len(s.Nodes) && !slices.Contains(s.Nodes, node) })
}

// whyOf returns why a destination fails or gets fewer requests. Too few attempts may have failed to change its health.
func whyOf(d upstream.ForwardDestination) string {
	switch f := d.Failure; {
	case d.Orphaned:
		return cmp.Or(netutil.ErrorWithoutAddress(d.Why), "its node can't be reached")
	case d.Status == plan.StatusUnhealthy:
		return "it reports that it is unhealthy, as after failed checks"
	case d.Why != "":
		return netutil.ErrorWithoutAddress(d.Why)
	case d.Avoided != "":
		return "it gets fewer requests: " + d.Avoided
	case f != nil && f.InARow > 0:
		return fmt.Sprintf("the last attempt failed %s ago: %s", command.Age(f.At, time.Now()), netutil.ErrorWithoutAddress(f.Cause))
	case d.ServerErrors > 1:
		return fmt.Sprintf("its last %d responses had a 5xx status", d.ServerErrors)
	}
	return ""
}
