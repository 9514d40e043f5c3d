package api

import (
	"slices"
	"testing"

	"grapevine/agent/stats"
)

func TestNodesWithoutFiguresByClusterAreNamed(t *testing.T) {
	nodes := []NodeStats{
		{Member: Member{ID: "1", Node: "new", Status: StatusAlive}},
		{Member: Member{ID: "2", Node: "old", Status: StatusAlive}},
		{Member: Member{ID: "3", Node: "voter", Status: StatusAlive, NoGateway: true}},
		{Member: Member{ID: "4", Node: "dead", Status: StatusDead}},
	}
	got := clusterTraffic(stats.ClusterReport{Nodes: []string{"1"}}, nodes, true).Missing
	if !slices.Equal(got, []string{"old"}) {
		t.Errorf("got %q", got)
	}
}
