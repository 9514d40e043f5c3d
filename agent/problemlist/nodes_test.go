package problemlist

import (
	"testing"
	"time"

	"grapevine/agent/membership"
	"grapevine/agent/stats"
	"grapevine/internal/base/finding"
)

func TestDrainedNodeIsNeitherDownNorUnready(t *testing.T) {
	for _, status := range []string{membership.StatusAlive, membership.StatusDead, membership.StatusLeft} {
		n := NodeStats{Member: membership.Member{Status: status, DrainedSince: time.Now()}}
		n.Waiting = "it is drained"
		if got := problemsOf(n); len(got) != 1 || got[0].Code != finding.NodeDrained.Code {
			t.Errorf("%s: got %+v, want only node_drained", status, got)
		}
	}
}

func TestNodeThatHasJustStartedSaysWhatItDoesNotKnow(t *testing.T) {
	nodes := []NodeStats{
		{Member: membership.Member{Node: "a", Status: membership.StatusAlive, Self: true}},
		{Member: membership.Member{Node: "b", Status: membership.StatusUnknown}},
		{Member: membership.Member{Node: "c", Status: membership.StatusUnknown}},
	}
	got := attentionOf(&membership.ClusterStatus{Alive: 1, Voters: 1, Reachable: 1}, nodes, nil, stats.Report{}, nil)
	if len(got) != 1 || got[0].Title != "State of node not known yet: b, c" {
		t.Errorf("got %+v", got)
	}
}
