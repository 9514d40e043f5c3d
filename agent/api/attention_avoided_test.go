package api

import (
	"strings"
	"testing"

	"grapevine/agent/stats"
)

// Few clients notice a destination that the balancer avoids, so its cluster may have no recent failures.
func TestAvoidedDestinationIsAProblem(t *testing.T) {
	for _, inARow := range []bool{false, true} {
		state := stats.HealthState{Cluster: "shop", Address: "http://10.0.0.1", State: "healthy", Why: "9 failed", Avoided: true, ServerErrors: inARow}
		all := backendAttention(stats.Report{Health: []stats.HealthState{state}})
		if len(all) != 1 || all[0].Title != "Destination http://10.0.0.1 of shop loses requests" || !strings.Contains(all[0].Cause, state.Why) {
			t.Errorf("for %+v: got %+v", state, all)
		}
	}
}
