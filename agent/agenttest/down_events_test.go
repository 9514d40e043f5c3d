package agenttest_test

import (
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"grapevine/agent/agenttest"
	"grapevine/internal/testing/testutil"
)

func TestServiceThatIsDownDoesNotRecover(t *testing.T) {
	for _, returns := range []bool{true, false} {
		if !returns && testutil.Short() { // an hour of gossip takes seconds
			continue
		}
		simulateWithEvents(t, 1, func(t *testing.T, s *agenttest.Simulation) {
			n := s.Nodes[1]
			texts := func() (all string) {
				for _, e := range n.Events() {
					all += e.Text + "\n"
				}
				return all
			}
			leases, end := startLeases(t, n)
			defer end()
			crashing := announceAs(t, leases, "stock a /stock 1 1")
			time.Sleep(10 * time.Second)
			crashing.Close()
			for range 120 {
				time.Sleep(time.Second)
				n.Gateway.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest("GET", "/stock", nil))
			}
			if got := texts(); !strings.Contains(got, "route stock answers nobody") || strings.Contains(got, "no longer") {
				t.Fatalf("want an open problem, got:\n%s", got)
			}
			if returns {
				announceAs(t, leases, "stock b /stock 2 1")
				time.Sleep(time.Minute)
				testutil.Contains(t, texts(), "route stock no longer fails")
			} else {
				time.Sleep(61 * time.Minute)
				testutil.Contains(t, texts(), "route stock is no longer tracked: its service has not returned")
			}
		})
	}
}
