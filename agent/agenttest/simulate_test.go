package agenttest_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/agent/agenttest"
	"grapevine/internal/testing/memnet"
	"grapevine/internal/testing/testutil"
)

// inFakeTime runs f in a synctest bubble. It skips the test under the race detector, which makes a simulated
// minute take a real minute.
func inFakeTime(t *testing.T, f func(t *testing.T)) {
	t.Helper()
	if raceEnabled {
		t.Skip("is too slow with the race detector; runs without it")
	}
	synctest.Test(t, f)
}

// simulate runs f in fake time with a cluster of n nodes that may vote, and a number of edges, on a network without
// packet loss.
func simulate(t *testing.T, n, edges int, f func(t *testing.T, s *agenttest.Simulation)) {
	t.Helper()
	inFakeTime(t, func(t *testing.T) {
		network := memnet.New(1)
		network.SetDelay(200*time.Microsecond, 2*time.Millisecond)
		s := agenttest.Simulate(t, network, n)
		if edges > 0 {
			s.Grow(edges, "edge")
		}
		f(t, s)
	})
}

// respond returns a route that responds with a body.
func respond(path, body string) string {
	return fmt.Sprintf(`{"path":%q,"respond":{"status":200,"body":%q}}`, path, body)
}

// Nodes that join at the same time know each other, and store and serve the same data.
func TestSimultaneousJoinsConverge(t *testing.T) {
	for _, n := range []int{3, 9} {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			if n > 3 {
				testutil.Slow(t)
			}
			simulate(t, n, 0, func(t *testing.T, s *agenttest.Simulation) {
				s.Nodes[n-1].MustSet("gateway/routes/a", respond("/a", "a"))
				if took := s.AwaitEqual(2 * time.Second); took > time.Second {
					t.Errorf("the change reached all nodes after %v", took)
				}
			})
		})
	}
}
