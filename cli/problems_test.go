package cli

import (
	"strings"
	"testing"
	"time"

	"grapevine/agent/api"
	"grapevine/agent/membership"
	"grapevine/agent/operation"
	"grapevine/agent/problemlist"
	"grapevine/agent/service/tokenservice"
	"grapevine/internal/base/finding"
	"grapevine/internal/testing/testutil"
)

func TestProblemsAreMergedAndDismissed(t *testing.T) {
	s := newPrepared(t, map[string]any{
		"GET /v1/stats": problemlist.Stats{At: time.Date(2026, 1, 1, 12, 4, 0, 0, time.UTC), Attention: []problemlist.Attention{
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

func TestAlarmsPointToOtherAlarms(t *testing.T) {
	var alarmed problemlist.NodeStats
	alarmed.Findings = []finding.Finding{{Code: finding.DiskFull.Code}}
	for _, row := range []struct {
		stats any
		want  string
	}{
		{problemlist.Stats{Nodes: []problemlist.NodeStats{{}}}, "no conflicts\n"},
		{problemlist.Stats{Nodes: []problemlist.NodeStats{{}, alarmed}}, "no conflicts\nthere are other alarms: run agent problems\n"},
		{&operation.Problem{Status: 500}, "no conflicts\n"},
	} {
		s := newPrepared(t, map[string]any{"GET /v1/alarms": membership.ConflictList{}, "GET /v1/stats": row.stats})
		s.check(t, "alarms", 0, "", row.want, "GET /v1/alarms", "GET /v1/stats")
		s.check(t, "alarms -o json", 0, "[]\n", "", "GET /v1/alarms")
	}
}

func TestDoctorAdvisesToPruneTokens(t *testing.T) {
	r, _ := newPrepared(t, map[string]any{
		"GET /v1/status":        api.Status{Ready: true, Keys: 101},
		"POST /v1/tokens/prune": tokenservice.Pruned{Tokens: make([]string, 101)},
	}).call("doctor")
	testutil.Contains(t, r.stdout, "101 tokens", "agent token prune")
}

func TestMergeQuestionsOnlyUnknownNames(t *testing.T) {
	n := startNode(t)
	n.must("config set gateway/routes/stock path=/s,backends=" + refusingBackend)
	for change, want := range map[string]bool{
		"clusters/stock resilience.circuitBreaker=on": false,
		"clusters/stokc resilience.circuitBreaker=on": true,
		"config/defaults profile=resilient":           false,
	} {
		if said := n.must("config set --merge gateway/" + change).stderr; strings.Contains(said, "spelling") != want {
			t.Errorf("%s: %s", change, said)
		}
	}
}

func TestAttemptsAloneGetANotice(t *testing.T) {
	n := startNode(t)
	for _, advice := range []string{"retry.on=[connect,reset]", "retry.on=connect"} {
		testutil.Contains(t, n.must("config set gateway/routes/a path=/a,retry.attempts=2,backends="+refusingBackend).stderr, advice)
		n.must("config set --merge gateway/routes/a " + advice)
		if r := n.call("routes lint"); strings.Contains(r.stdout+r.stderr, "retry") {
			t.Errorf("after %s: %+v", advice, r)
		}
	}
}

func TestAbortedReleaseLeavesNoProblem(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	s := &stage{node: node{t: t}}
	s.route("respond.body=ok")
	s.must("config set gateway/clusters/old destinations.a=" + s.backend(200))
	s.must("config set gateway/clusters/new resilience.circuitBreaker=on,destinations.a=" + s.backend(503))
	s.split(1, 1)
	s.followNextStep("breaker_open", "open")
	s.split(1, 0)
	testutil.Eventually(t, "the problems end", func() bool {
		<-time.After(time.Second)
		return strings.Contains(s.must("problems").stderr, "no problems")
	})
}
