package stats

import (
	"testing"

	"grapevine/gateway/upstream"
)

func TestAvoidedDestinationFailsOnlyIfItLosesRequests(t *testing.T) {
	for _, loses := range []bool{false, true} {
		state, failing := destinationHealth(upstream.ForwardDestination{Health: "healthy", Avoided: "a reason", Failing: loses}, "")
		if failing != loses || state.Avoided != loses || state.Why != "it gets fewer requests: a reason" {
			t.Errorf("loses=%t: got %+v, and failing=%t", loses, state, failing)
		}
	}
}
