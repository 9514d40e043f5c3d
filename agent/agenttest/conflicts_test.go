package agenttest_test

import (
	"context"
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"grapevine/agent/agenttest"
	"grapevine/agent/announcing"
	"grapevine/internal/testing/testutil"
)

// announceAs takes "ROUTE INSTANCE PATH PORT VERSION".
func announceAs(t *testing.T, l *announcing.Leases, words string) *announcing.Lease {
	t.Helper()
	w := strings.Fields(words)
	a, err := announcing.Parse(fmt.Appendf(nil, `{"routeId":%q,"instanceId":%q,"path":%q,"address":"http://127.0.0.1:%s","version":%q}`, w[0], w[1], w[2], w[3], w[4]))
	if err != nil {
		t.Fatal(err)
	}
	lease, _, err := l.Announce(t.Context(), a, "")
	if err != nil {
		t.Fatal(err)
	}
	return lease
}

// conflictsOf returns the states and the reasons that a lease is told within six seconds.
func conflictsOf(t *testing.T, lease *announcing.Lease) (states, reasons string) {
	ctx, cancel := context.WithTimeout(t.Context(), 6*time.Second)
	defer cancel()
	for ctx.Err() == nil {
		e, _ := lease.Next(ctx)
		if c, ok := e.(announcing.Conflict); ok {
			states += c.State
			reasons += c.Reason
		}
	}
	return states, reasons
}

func wantConflicts(t *testing.T, lease *announcing.Lease, want string) (reasons string) {
	t.Helper()
	got, reasons := conflictsOf(t, lease)
	if got != want {
		t.Errorf("%s was told %q (%s), want %q", lease.Key(), got, reasons, want)
	}
	return reasons
}

func TestAnnouncersLearnOfConflicts(t *testing.T) {
	testutil.Slow(t)
	simulate(t, 1, 1, func(t *testing.T, s *agenttest.Simulation) {
		here, endHere := startLeases(t, s.Nodes[0])
		defer endHere()
		there, endThere := startLeases(t, s.Nodes[1])
		defer endThere()
		for _, row := range []struct{ first, second, reason, status string }{
			{"u a /u 3 1", "v b /v 3 1", "same address", `"id":"u","state":"hidden"`},
			{"vote a /old 4 1", "vote b /old/{**rest} 5 2", "elect", "1 of 2 instances get no requests"},
			{"twin a /twin 6 1", "twin a /twin 7 1", "same id", `"duplicateInstances":["twin/a"]`},
		} {
			loser := announceAs(t, here, row.first)
			wantConflicts(t, loser, "")
			winner := announceAs(t, there, row.second)
			time.Sleep(time.Second)
			if shown, _ := s.Nodes[0].Store.View().Get(winner.Key()); string(shown.Own.Owner) == s.Nodes[0].ID {
				loser, winner = winner, loser
			}
			testutil.Contains(t, wantConflicts(t, loser, "unused"), row.reason)
			testutil.Contains(t, wantConflicts(t, winner, "displacing"), row.reason)
			status := httptest.NewRecorder()
			s.Nodes[0].AdminHandler().ServeHTTP(status, httptest.NewRequest("GET", "/v1/status", nil))
			testutil.Contains(t, status.Body.String(), row.status)
			winner.Close()
			wantConflicts(t, loser, "ended")
		}

		// The later service loses, although its id comes first.
		first := announceAs(t, here, "orders a /p 1 1")
		wantConflicts(t, first, "")
		later := announceAs(t, there, "invoices b /p 2 1")
		testutil.Contains(t, wantConflicts(t, later, "unused"), `"orders" comes first`)
		wantConflicts(t, first, "displacing")
		first.Close()
		wantConflicts(t, later, "ended")

		// A rolling deploy, and a restart at the same address.
		old := announceAs(t, here, "shop a /shop 8 1")
		next := announceAs(t, there, "shop b /shop 9 2")
		wantConflicts(t, old, "")
		restarted := announceAs(t, here, "shop c /shop 8 2")
		time.Sleep(1500 * time.Millisecond)
		old.Close()
		wantConflicts(t, restarted, "")
		wantConflicts(t, next, "")

		s.Nodes[0].MustSet("gateway/routes/shop", respond("/shop", "private"))
		testutil.Contains(t, wantConflicts(t, next, "unused"), "operator")
	})
}
