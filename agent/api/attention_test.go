package api

import (
	"slices"
	"strings"
	"testing"

	"grapevine/agent/stats"
	"grapevine/internal/base/finding"
)

func TestSeverityFollowsHarmToClients(t *testing.T) {
	var alarms finding.Alarms
	alarms.Add("key_quarantined", "", "this node's disk is full")
	alarms.Add("quota_full", "", "any text").Severity = finding.Critical
	nodes := []NodeStats{
		{Member: Member{Node: "frozen", Status: StatusDead}},
		{Member{Node: "new"}, stats.NodeReport{Findings: alarms, Alarms: alarms.Sentences("")}},
		{Member{Node: "old"}, stats.NodeReport{Alarms: []string{"certificate a (a.pem) expired on 2020-01-01; replace the file"}}},
	}
	var got []string
	for _, a := range attentionOf(nil, nodes, nil, stats.Report{}, nil) {
		got = append(got, a.Severity+" "+a.Code)
	}
	want := []string{"critical quota_full", "critical certificate_expired", "warning node_down", "warning key_quarantined"}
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
	alarms.Add("raft_stopped", "", "damaged log")
	alarms.Add("disk_failing", "", "I/O error")
	for _, c := range []struct {
		cluster ClusterStatus
		alarms  finding.Alarms
		want    string
	}{
		{ClusterStatus{}, alarms, "Disk fails: a: I/O error"},
		{ClusterStatus{}, alarms[:1], "a: damaged log"},
		{ClusterStatus{Voters: 1, Reachable: 1}, alarms, ""},
		{ClusterStatus{Voters: 3, Reachable: 1}, alarms, ""},
	} {
		nodes := []NodeStats{{Member{Node: "a"}, stats.NodeReport{Findings: c.alarms}}, {Member: Member{Node: "b"}}}
		all := attentionOf(&c.cluster, nodes, nil, stats.Report{}, nil)
		mergeProblems(all, nil)
		if all[0].RootCause != c.want || strings.Contains(all[0].Cause, "0 of 0") {
			t.Errorf("got %+v, want the root cause %q", all[0], c.want)
		}
	}
}

func TestDestinationHasAShortCause(t *testing.T) {
	for why, want := range map[string]string{
		"responded with 404": "its health check gets 404 (on a)",
		"10.0.0.5:80: connect: dial tcp 10.0.0.5:80: connect: connection refused": "connection refused (on a)",
	} {
		s := stats.HealthState{Address: "10.0.0.5:80", State: "unhealthy", Why: why, Count: 1, Nodes: []string{"a"}}
		if got := backendAttention(stats.Report{Health: []stats.HealthState{s}})[0].Cause; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
