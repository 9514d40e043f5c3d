package cli

import (
	"testing"
	"time"

	"grapevine/agent/api"
	"grapevine/internal/feature/tokenservice"
	"grapevine/internal/testing/testutil"
)

func TestProblemsAreMergedAndDismissed(t *testing.T) {
	s := newPrepared(t, map[string]any{
		"GET /v1/stats": api.Stats{At: time.Date(2026, 1, 1, 12, 4, 0, 0, time.UTC), Attention: []api.Attention{
			{ID: "1", Severity: "critical", Title: "Outage", Cause: "changed at 2026-01-01T12:00:00Z", RootCause: "Check", Change: "1.7", Command: "agent tail"},
			{ID: "2", Severity: "critical", Title: "Breaker", PartOf: "1"},
			{ID: "3", Severity: "warning", Title: "Maintenance", Cause: "started at 2026-01-01T12:00:00Z", Command: "agent maintenance off"},
		}},
		"POST /v1/problems/dismiss": map[string]any{"subjects": []string{"route:a"}},
	})
	s.check(t, "problems", 0, `ID  SEVERITY  PROBLEM
1   critical  Outage
              Check; the last related change was revision 7
              next: agent tail
3   warning   Maintenance
              started 4 minutes ago
              next: agent maintenance off
`, "", "GET /v1/stats?attention=1")
	top, _ := s.call("top --rows 1")
	testutil.Contains(t, top.stdout, "critical  Outage\n          Check;", "next: agent tail\n1 more\n")
	s.check(t, "problems dismiss 1", 0, "", "dismissed route:a\n", `POST /v1/problems/dismiss {"ids":["1"]}`)
}

func TestDoctorAdvisesToPruneTokens(t *testing.T) {
	r, _ := newPrepared(t, map[string]any{
		"GET /v1/status":        api.Status{Ready: true, Keys: 101},
		"POST /v1/tokens/prune": tokenservice.Pruned{Tokens: make([]string, 101)},
	}).call("doctor")
	testutil.Contains(t, r.stdout, "101 tokens", "agent token prune")
}
