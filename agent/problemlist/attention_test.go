package problemlist

import (
	"slices"
	"strings"
	"testing"

	"grapevine/agent/membership"
	"grapevine/agent/stats"
	"grapevine/internal/base/finding"
	"grapevine/internal/base/xslices"
)

func TestSeverityFollowsHarmToClients(t *testing.T) {
	var alarms finding.Alarms
	alarms.Add(finding.KeyQuarantined, "this node's disk is full")
	alarms.Add(finding.QuotaFull, "any text")
	nodes := []NodeStats{
		{Member: membership.Member{Node: "frozen", Status: membership.StatusDead}},
		{membership.Member{Node: "new"}, stats.NodeReport{Findings: alarms, Alarms: alarms.Sentences("")}},
	}
	var got []string
	for _, a := range attentionOf(nil, nodes, nil, stats.Report{}, nil) {
		got = append(got, a.Severity+" "+a.Code)
	}
	want := []string{"critical quota_full", "warning node_down", "warning key_quarantined"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestProblemsWithOneCauseAreMerged(t *testing.T) {
	routes := []stats.RouteTraffic{{ID: "api", Condition: stats.Failing}, {ID: "keys", Condition: stats.Refusing}}
	report := stats.Report{Health: []stats.HealthState{
		{Cluster: "shop", State: "open"},
		{Cluster: "shop", Address: "10.0.0.4", State: "unknown", ServerErrors: true},
		{Cluster: "shop", Address: "10.0.0.5", State: "unhealthy", Why: "responded with 404"},
		{Cluster: "blog", Address: "10.0.0.6", State: "ejected"},
	}}
	all := attentionOf(nil, nil, routes, report, []Attention{{ID: "outage", routes: "api", ofBackend: true}})
	mergeProblems(all, func(string) []string { return []string{"shop"} })
	var got []string
	for _, a := range all {
		got = append(got, a.PartOf+a.RootCause)
	}
	if want := []string{"The health check of 10.0.0.5 gets 404", "outage", "outage", "outage", "outage", "", ""}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestStorageIsWhyTheOnlyVoterStopsWrites(t *testing.T) {
	var alarms finding.Alarms
	alarms.Add(finding.RaftStopped, "damaged log")
	disk := alarms.Add(finding.DiskFailing, "I/O error").Sentence()
	for _, c := range []struct {
		cluster membership.ClusterStatus
		alarms  finding.Alarms
		want    string
	}{
		{membership.ClusterStatus{}, alarms, "Disk fails: a: " + disk},
		{membership.ClusterStatus{}, alarms[:1], "a: damaged log"},
		{membership.ClusterStatus{Voters: 1, Reachable: 1}, alarms, ""},
		{membership.ClusterStatus{Voters: 3, Reachable: 1}, alarms, ""},
	} {
		nodes := []NodeStats{{membership.Member{Node: "a"}, stats.NodeReport{Findings: c.alarms}}, {Member: membership.Member{Node: "b"}}}
		all := attentionOf(&c.cluster, nodes, nil, stats.Report{}, nil)
		mergeProblems(all, nil)
		if all[0].RootCause != c.want || strings.Contains(all[0].Cause, "0 of 0") {
			t.Errorf("got %+v, want the root cause %q", all[0], c.want)
		}
	}
}

func TestNodeThatReachesNobodySuspectsItself(t *testing.T) {
	dead := NodeStats{Member: membership.Member{Status: membership.StatusDead}}
	stopped := NodeStats{Member: membership.Member{Status: membership.StatusDead, Stopped: true}}
	codes := func(all []Attention) string {
		return strings.Join(xslices.Map(all, func(a Attention) string { return a.Code }), " ")
	}
	for _, test := range []struct {
		cluster membership.ClusterStatus
		others  []NodeStats
		want    string
	}{
		{membership.ClusterStatus{Alive: 1, Voters: 3, Reachable: 1}, []NodeStats{dead, dead}, "node_cut_off no_quorum"},
		{membership.ClusterStatus{Alive: 1, Voters: 3, Reachable: 1, Stale: true}, []NodeStats{stopped, stopped}, "no_quorum node_down"},
		{membership.ClusterStatus{Alive: 1, Voters: 1, Stale: true}, []NodeStats{dead}, "node_cut_off no_quorum"},
		{membership.ClusterStatus{Alive: 1, Voters: 1, Reachable: 1}, []NodeStats{dead}, "node_down"},
		{membership.ClusterStatus{Alive: 2, Voters: 1, Reachable: 1}, []NodeStats{dead, dead}, "node_down"},
	} {
		if got := codes(attentionOf(&test.cluster, test.others, nil, stats.Report{}, nil)); got != test.want {
			t.Errorf("%+v: got %s, want %s", test.cluster, got, test.want)
		}
	}
}

func TestDestinationHasAShortCause(t *testing.T) {
	for why, want := range map[string]string{
		"with: 10.0.0.5:80: exchange: EOF":                                        "with: EOF (on a)",
		"with: 10.0.0.5:80: timeout: no header":                                   "with: timeout: no header (on a)",
		"responded with 404":                                                      "its health check gets 404 (on a)",
		"10.0.0.5:80: connect: dial tcp 10.0.0.5:80: connect: connection refused": "connection refused (on a)",
	} {
		s := stats.HealthState{Address: "10.0.0.5:80", State: "unhealthy", Why: why, Count: 1, Nodes: []string{"a"}}
		if got := backendAttention(stats.Report{Health: []stats.HealthState{s}})[0].Cause; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestPartialFailureHasOneTruthfulEntry(t *testing.T) {
	dryRun := func(requests uint64) stats.ClusterReport {
		var u stats.UseRates
		u.Route, u.Cluster = "shop", "trial"
		u.Outcomes = stats.Outcomes{Count: requests, Requests: requests, Abandoned: requests}
		return stats.ClusterReport{Divided: []stats.UseRates{u}}
	}
	ejected := stats.HealthState{Cluster: "shop", Address: "a", State: "ejected"}
	erring := stats.HealthState{Cluster: "shop", Address: "b", ServerErrors: true}
	busy := stats.ClusterReport{WithFailures: []string{"shop"}}
	north := map[string]stats.RouteFault{"shop": {Count: 1, Nodes: []string{"north"}}}
	for _, c := range []struct {
		name, condition string
		report          stats.Report
		want            string
	}{
		{"canary", stats.Healthy, stats.Report{Clusters: dryRun(10)}, "Cluster trial of route shop is failing|"},
		{"slow route", stats.Slow, stats.Report{Clusters: dryRun(10)}, "Cluster trial of route shop is failing|"},
		{"few requests", stats.Healthy, stats.Report{Clusters: dryRun(2)}, ""},
		{"large canary", stats.Degraded, stats.Report{Clusters: dryRun(10)}, "Route shop is degraded|"},
		{"idle south", stats.Failing, stats.Report{Unhealthy: north, MissingFiles: north}, "Route shop is failing|Route shop can't open its files: "},
		{"errors", stats.Failing, stats.Report{Clusters: busy, Health: []stats.HealthState{ejected, erring}}, "Route shop is failing|Destination b of shop responds with errors: "},
		{"old errors", stats.Failing, stats.Report{Health: []stats.HealthState{erring, ejected}}, "Route shop is failing|Destination a of shop is ejected: "},
		{"rollback", stats.Healthy, stats.Report{Health: []stats.HealthState{erring}}, "Destination b of shop responded with errors when it was last used|"},
	} {
		all := attentionOf(nil, nil, []stats.RouteTraffic{{ID: "shop", Condition: c.condition}}, c.report, nil)
		mergeProblems(all, func(string) []string { return []string{"shop"} })
		var shown []string
		for _, a := range all {
			if a.PartOf == "" {
				shown = append(shown, a.Title+"|"+a.RootCause)
			}
		}
		if got := strings.Join(shown, "\n"); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

func TestTenantsClusterIsPartOfItsRoute(t *testing.T) {
	all := []Attention{{ID: "route", routes: "shop", Cluster: "acme", ofBackend: true}, {Cluster: "acme", rank: finding.RankDestination, depth: depthDestination}}
	mergeProblems(all, func(string) []string { return []string{"base"} })
	if all[1].PartOf != "route" {
		t.Errorf("got %+v", all)
	}
}

func TestBreakerStaysOneProblemDuringTrials(t *testing.T) {
	idIn := func(state string) string {
		all := backendAttention(stats.Report{Health: []stats.HealthState{{Cluster: "shop", State: state}}})
		mergeProblems(all, nil)
		return all[0].ID
	}
	if open, halfOpen := idIn("open"), idIn("half-open"); open != halfOpen {
		t.Errorf("the id is %s while it is open, and %s while it is half-open", open, halfOpen)
	}
}

func TestRootCauseNamesTheNodesThatSeeIt(t *testing.T) {
	const cause = "Destination 10.0.0.4 of shop is unhealthy: no route to host"
	for want, nodes := range map[string][]string{cause + " (on 1 of 2 nodes: b)": {"b"}, cause: {"a", "b"}} {
		report := stats.Report{Nodes: map[string]stats.NodeReport{"a": {}, "b": {}}, Health: []stats.HealthState{
			{Cluster: "shop", State: "open", Count: len(nodes), Nodes: nodes},
			{Cluster: "shop", Address: "10.0.0.4", State: "unhealthy", Why: "no route to host", Count: len(nodes), Nodes: nodes},
		}}
		all := attentionOf(nil, nil, nil, report, nil)
		mergeProblems(all, nil)
		if all[0].RootCause != want {
			t.Errorf("got %q, want %q", all[0].RootCause, want)
		}
	}
}
