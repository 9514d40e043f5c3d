package api

import (
	"slices"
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
