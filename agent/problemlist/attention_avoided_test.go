package problemlist

import (
	"strings"
	"testing"

	"grapevine/agent/stats"
)

// Few clients notice a destination that the balancer avoids, so its cluster may have no recent failures.
func TestAvoidedDestinationIsAProblem(t *testing.T) {
	for _, inARow := range []bool{false, true} {
		state := stats.HealthState{Cluster: "shop", Address: "http://10.0.0.1", State: "healthy", Why: "it gets fewer requests: 9 failed", Avoided: true, ServerErrors: inARow}
		all := backendAttention(stats.Report{Health: []stats.HealthState{state}})
		if len(all) != 1 || all[0].Title != "Destination http://10.0.0.1 of shop loses requests" || !strings.HasPrefix(all[0].Cause, "9 failed, so the balancer avoids it") {
			t.Errorf("for %+v: got %+v", state, all)
		}
	}
}
