package problemlist

import (
	"slices"
	"testing"

	"grapevine/agent/membership"
	"grapevine/agent/stats"
)

func TestNodesWithoutFiguresByClusterAreNamed(t *testing.T) {
	nodes := []NodeStats{
		{Member: membership.Member{ID: "1", Node: "new", Status: membership.StatusAlive}},
		{Member: membership.Member{ID: "2", Node: "old", Status: membership.StatusAlive}},
		{Member: membership.Member{ID: "3", Node: "voter", Status: membership.StatusAlive, NoGateway: true}},
		{Member: membership.Member{ID: "4", Node: "dead", Status: membership.StatusDead}},
	}
	got := clusterTraffic(stats.ClusterReport{Nodes: []string{"1"}}, nodes, true).Missing
	if !slices.Equal(got, []string{"old"}) {
		t.Errorf("got %q", got)
	}
}
